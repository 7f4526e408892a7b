// A sliding window counts units in aligned windows. Those of the previous window still count, but return evenly during
// the current one. In the tables a row is one check of the same key, and the clock jumps to its time, also backwards.
// `resetAfterMs` is the time until the key is as unused, and a `retryAfterMs` of null means that no wait helps.
//
// The properties bound the error of this estimate, for a limit L and windows of length W. A span [t, t + W) begins at
// the fraction f of an aligned window that allowed P units, A of them inside the span. The span allows at most L + A -
// ceil(P (1 - f)). That is L if the earlier window was evenly busy, and never more than L + floor(P f) or 2 L - 1. An
// "open key" runs an algorithm without a store, and shows its state and its waits in microseconds.

import assert from "node:assert/strict";
import { slidingWindow } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { ceilDivide } from "../support/bucket-oracle.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { runSteps } from "../support/step-table.ts";
import { allowedRequestsOf, createOpenKey } from "../support/test-key.ts";
import {
  type AllowedRequest,
  boundaryFrom,
  costOf,
  instantOf,
  START_US,
  trafficArbitrary,
  unitsBetween,
} from "../support/traffic.ts";

// After a full window, one of its six units returns every 10 seconds.
const sixAMinute = slidingWindow({ limit: 6, window: "1m" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs and resetAfterMs.
runSteps(
  "sliding window: units of the previous window return gradually",
  [sixAMinute],
  [
    [0, 6, true, 0, 0, 120_000],
    [59_999, 1, false, 0, 10_001, 60_001],
    [60_000, 0, true, 0, 0, 60_000],
    [60_000, 1, false, 0, 10_000, 60_000],
    [69_999.999, 1, false, 0, 1, 50_001],
    [70_000, 1, true, 0, 0, 110_000],
    [75_000, 1, false, 0, 5_000, 105_000],
    [75_000, 5, false, 0, 45_000, 105_000],
    [75_000, 6, false, 0, 105_000, 105_000],
    [80_000, 1, true, 0, 0, 100_000],
    [119_999, 4, false, 3, 1, 60_001],
    [119_999, 3, true, 0, 0, 60_001],
    // The window that has just ended took 5 units, so one returns every 12 seconds.
    [120_000, 2, false, 1, 12_000, 60_000],
    [120_000, 1, true, 0, 0, 120_000],
    [240_000, 6, true, 0, 0, 120_000],
  ],
);

runSteps(
  "sliding window: a cost of 0 peeks, a cost above the limit is never allowed",
  [sixAMinute],
  [
    [0, 0, true, 6, 0, 0],
    [0, 7, false, 6, null, 0],
    [0, 6, true, 0, 0, 120_000],
    [0, 0, true, 0, 0, 120_000],
    [60_000, 1_000_000_000, false, 0, null, 60_000],
  ],
);

runSteps(
  "sliding window: one less than twice the limit fits into a window's length",
  [sixAMinute],
  [
    [59_999, 6, true, 0, 0, 60_001],
    [119_998, 5, true, 0, 0, 60_002],
    [119_998, 1, false, 0, 2, 60_002],
  ],
);

runSteps(
  "sliding window: a clock that jitters at the boundary allows nothing twice",
  [sixAMinute],
  [
    [60_000, 6, true, 0, 0, 120_000],
    [59_990, 1, false, 0, 70_010, 120_010],
    [60_001, 1, false, 0, 69_999, 119_999],
    [130_000, 1, true, 0, 0, 110_000],
  ],
);

runSteps(
  "sliding window: a clock step back of an hour keeps the counts",
  [sixAMinute],
  [
    [3_600_000, 6, true, 0, 0, 120_000],
    [30_000, 1, false, 0, 40_000, 90_000],
    [70_000, 1, true, 0, 0, 110_000],
  ],
);

runSteps(
  "sliding window: a clock stepped forward two windows gives one limit, no more",
  [sixAMinute],
  [
    [0, 6, true, 0, 0, 120_000],
    [119_999, 5, true, 0, 0, 60_001],
    [240_000, 6, true, 0, 0, 120_000],
    [240_000, 1, false, 0, 70_000, 120_000],
  ],
);

const ruleArbitrary = fc.record({
  limit: fc.oneof(
    { arbitrary: fc.integer({ min: 1, max: 12 }), weight: 4 },
    { arbitrary: fc.integer({ min: 1, max: 100_000 }), weight: 1 },
  ),
  window: fc
    .oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(60_000, 3_600_000))
    .map((ms) => `${ms}ms`),
});

test("sliding window: a span exceeds the limit only if the end of the earlier window was busier", async () => {
  let spansAboveLimit = 0;
  let unevenSpans = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = slidingWindow(rule);
      const { windowUs } = numbersOf(limit);
      const allowed = allowedRequestsOf([limit], traffic);
      for (const { at } of allowed) {
        // The longest span that ends with this request is [t, t + W). `previousUnits` is P, `previousInSpan` A.
        const spanStartUs = at - windowUs + 1;
        const start = at - (at % windowUs);
        const previousUnits = unitsBetween(allowed, start - windowUs, start);
        const previousInSpan = unitsBetween(allowed, spanStartUs, start);
        const sum = previousInSpan + unitsBetween(allowed, start, at + 1);
        assert.ok(sum - previousInSpan <= rule.limit, "in the aligned window at most the limit");

        // The span covers 1 - f of the earlier window, so this is ceil(P (1 - f)).
        const evenShare = Number(
          ceilDivide(BigInt(previousUnits) * BigInt(start - spanStartUs), BigInt(windowUs)),
        );
        const bound = rule.limit + previousInSpan - evenShare;
        assert.ok(sum <= bound, `${sum} of ${bound}`);
        assert.ok(bound <= 2 * rule.limit);
        assert.ok(sum <= 2 * rule.limit - 1);

        if (sum > rule.limit) spansAboveLimit += 1;
        if (bound > rule.limit) unevenSpans += 1;
      }
    }),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(spansAboveLimit > sized(100), `${spansAboveLimit} spans held more than the limit`);
  assert.ok(unevenSpans > sized(300), `${unevenSpans} spans had to allow for that`);
});

test("sliding window: a span can reach L + floor(P f) to the microsecond, and so 2 L - 1", async () => {
  let reachedMaximum = 0;

  await fc.assert(
    fc.property(
      ruleArbitrary,
      fc.integer({ min: 1, max: 999 }),
      fc.integer({ min: 1, max: 10 }),
      (rule, thousandths, tenths) => {
        const limit = slidingWindow(rule);
        const { windowUs } = numbersOf(limit);
        const key = createOpenKey(limit);
        const boundary = boundaryFrom(limit, START_US);
        const intoUs = (windowUs / 1_000) * thousandths;
        const spanStartUs = boundary - windowUs + intoUs;
        const previousUnits = Math.ceil((rule.limit * tenths) / 10);
        assert.ok(key.take(spanStartUs, previousUnits));

        // The last instant of [t, t + W) is a microsecond less far into its window than t is.
        const last = spanStartUs + windowUs - 1;
        const returnedUnits = Number(
          (BigInt(previousUnits) * BigInt(intoUs - 1)) / BigInt(windowUs),
        );
        const rest = rule.limit - previousUnits + returnedUnits;
        if (rest !== 0) assert.ok(key.take(last, rest));
        assert.equal(key.take(last, 1), false, "and no more");
        if (previousUnits + rest === 2 * rule.limit - 1) reachedMaximum += 1;
      },
    ),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(reachedMaximum > sized(40), `${reachedMaximum} histories reached 2 L - 1`);
});

test("sliding window: after even traffic any span allows at most the limit", async () => {
  let fullSpans = 0;

  await fc.assert(
    fc.property(
      ruleArbitrary,
      fc.integer({ min: 1, max: 10 }),
      fc.integer({ min: 0, max: 999 }),
      trafficArbitrary,
      (rule, tenths, offset, traffic) => {
        const limit = slidingWindow(rule);
        const { windowUs } = numbersOf(limit);
        const units = Math.ceil((Math.min(rule.limit, 200) * tenths) / 10);
        const key = createOpenKey(limit);
        const boundary = boundaryFrom(limit, START_US);
        const allowed: AllowedRequest[] = [];

        // Evenly spaced through one window, from some instant of it on.
        for (let index = 0; index < units; index += 1) {
          const at = boundary + Math.floor((windowUs * (index + offset / 1_000)) / units);
          assert.ok(key.take(at, 1));
          allowed.push({ at, cost: 1 });
        }

        // Then random traffic in the next window.
        const next = boundary + windowUs;
        let now = next;
        for (const burst of traffic) {
          now = instantOf(burst, limit, now);
          const cost = costOf(burst, limit);
          for (let time = 0; time < burst.times; time += 1) {
            if (now < next + windowUs && key.take(now, cost)) allowed.push({ at: now, cost });
          }
        }

        for (const { at } of allowed) {
          const sum = unitsBetween(allowed, at - windowUs + 1, at + 1);
          assert.ok(sum <= rule.limit, `${sum} of ${rule.limit}`);
          if (at >= next && sum === rule.limit) fullSpans += 1;
        }
      },
    ),
    { numRuns: sized(800, 200) },
  );

  assert.ok(fullSpans > sized(80), `${fullSpans} spans across the boundary held the whole limit`);
});

/** Returns when an exact log of the allowed requests has at most `max` units in use. */
function logAllowsAt(
  allowed: readonly AllowedRequest[],
  max: number,
  now: number,
  windowUs: number,
) {
  let at = now;
  let used = unitsBetween(allowed, now - windowUs + 1, now + 1);
  for (const request of allowed) {
    if (used <= max) break;
    if (request.at <= now - windowUs) continue;
    used -= request.cost;
    at = request.at + windowUs;
  }
  return at;
}

test("sliding window: of n units the m-th returns at m / n of the next window", async () => {
  let laterThanLog = 0;
  let earlierThanLog = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = slidingWindow(rule);
      const { windowUs } = numbersOf(limit);
      const key = createOpenKey(limit);
      const allowed: AllowedRequest[] = [];
      let now = START_US;
      for (const burst of traffic) {
        now = instantOf(burst, limit, now);
        const cost = costOf(burst, limit);
        for (let time = 0; time < burst.times; time += 1) {
          if (key.take(now, cost)) allowed.push({ at: now, cost });
        }

        const wait = key.waitUs(now, cost);
        if (wait === 0 || wait === Number.POSITIVE_INFINITY) continue;

        // The wait ends when the last missing unit returns. It is one of the earlier window, or else of this one.
        const start = now - (now % windowUs);
        const previousUnits = unitsBetween(allowed, start - windowUs, start);
        const count = unitsBetween(allowed, start, now + 1);
        const missing = previousUnits + count + cost - rule.limit;
        const { from, units, index } =
          missing <= previousUnits
            ? { from: start, units: previousUnits, index: missing }
            : { from: start + windowUs, units: count, index: missing - previousUnits };
        const share = Number(ceilDivide(BigInt(index) * BigInt(windowUs), BigInt(units)));
        assert.equal(now + wait, from + share);

        const logAt = logAllowsAt(allowed, rule.limit - cost, now, windowUs);
        assert.ok(now + wait - logAt <= share, `${now + wait - logAt} us later`);
        assert.ok(logAt - now - wait < windowUs, `${logAt - now - wait} us earlier`);
        if (now + wait > logAt) laterThanLog += 1;
        if (now + wait < logAt) earlierThanLog += 1;
      }
    }),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(laterThanLog > sized(300), `${laterThanLog} were denied for longer than by a log`);
  assert.ok(earlierThanLog > sized(100), `${earlierThanLog} were denied for a shorter time`);
});

test("sliding window: units taken at the start of a window can return a whole window later than in a log", () => {
  const limit = slidingWindow({ limit: 10, window: "1s" });
  const boundary = boundaryFrom(limit, START_US);
  for (const { cost, backUs } of [
    { cost: 1, backUs: 1_100_000 },
    { cost: 5, backUs: 1_500_000 },
    { cost: 10, backUs: 2_000_000 },
  ]) {
    const key = createOpenKey(limit);
    assert.ok(key.take(boundary, 10));
    assert.equal(key.waitUs(boundary + 999_999, cost), backUs - 999_999, "a log's is 1");
  }
});

test("sliding window: constant load gets L - 1 per window in the long run, or 1 every other window if L is 1", () => {
  for (const units of [1, 2, 3, 7, 1_000]) {
    const limit = slidingWindow({ limit: units, window: "1s" });
    const key = createOpenKey(limit);
    const boundary = boundaryFrom(limit, START_US);
    const perWindow = Array.from({ length: 8 }, () => 0);

    // For eight windows, take every unit as soon as it is available.
    for (let now = boundary; now < boundary + 8_000_000; ) {
      const window = Math.floor((now - boundary) / 1_000_000);
      while (perWindow[window]! <= units && key.take(now, 1)) perWindow[window]! += 1;
      now += Math.max(key.waitUs(now, 1), 1);
    }

    const expected =
      units === 1
        ? [1, 0, 1, 0, 1, 0, 1, 0]
        : [units, ...Array.from({ length: 7 }, () => units - 1)];
    assert.deepEqual(perWindow, expected);
  }
});
