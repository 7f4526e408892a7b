// Under gossip, a sliding window has two counters, and assumes that the previous window's units were spread evenly.
// These properties bound the error of that assumption. A "span" is any stretch of time as long as a window.
//
// Each property runs random traffic, and fails if it met too few interesting cases. An "open key" runs the algorithm
// without a store. All times are in microseconds.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { ceilDivide } from "../support/bucket-oracle.ts";
import { counterWindow, numbersOf } from "../support/numbers-of.ts";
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

const ruleArbitrary = fc.record({
  limit: fc.oneof(
    { arbitrary: fc.integer({ min: 1, max: 12 }), weight: 4 },
    { arbitrary: fc.integer({ min: 1, max: 100_000 }), weight: 1 },
  ),
  window: fc
    .oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(60_000, 3_600_000))
    .map((ms) => `${ms}ms`),
});

// How many units a span can hold

/** Counts the units in the span that ends with the instant `at`, and in the two aligned windows that it touches. */
function measureSpan(allowed: readonly AllowedRequest[], at: number, windowUs: number) {
  const spanStart = at - windowUs + 1;
  const windowStart = at - (at % windowUs);
  const previousUnits = unitsBetween(allowed, windowStart - windowUs, windowStart);
  const overlapUs = windowStart - spanStart;
  return {
    current: unitsBetween(allowed, windowStart, at + 1),
    previousInSpan: unitsBetween(allowed, spanStart, windowStart),
    /** What `previousInSpan` would be if the previous window had been evenly busy, rounded up. */
    assumedInSpan: Number(ceilDivide(BigInt(previousUnits) * BigInt(overlapUs), BigInt(windowUs))),
  };
}

test("window counters: a span exceeds the limit only if the end of the earlier window was busier", async () => {
  let spansAboveLimit = 0;
  let unevenSpans = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = counterWindow(rule);
      const { windowUs } = numbersOf(limit);
      const allowed = allowedRequestsOf([limit], traffic);

      for (const { at } of allowed) {
        const { current, previousInSpan, assumedInSpan } = measureSpan(allowed, at, windowUs);
        const inSpan = previousInSpan + current;
        const underestimate = previousInSpan - assumedInSpan;

        assert.ok(current <= rule.limit, "an aligned window allows at most the limit");
        assert.ok(
          inSpan <= rule.limit + underestimate,
          `${inSpan} of ${rule.limit} + ${underestimate}`,
        );
        assert.ok(underestimate <= rule.limit);
        assert.ok(inSpan <= 2 * rule.limit - 1);

        if (inSpan > rule.limit) spansAboveLimit += 1;
        if (underestimate > 0) unevenSpans += 1;
      }
    }),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(spansAboveLimit > sized(100), `${spansAboveLimit} spans held more than the limit`);
  assert.ok(unevenSpans > sized(300), `${unevenSpans} spans held more than was assumed`);
});

test("window counters: a span that starts with a burst gets the limit and the burst's returned part", async () => {
  let worstCases = 0;
  const thousandthsOfWindow = fc.integer({ min: 1, max: 999 });
  const tenthsOfLimit = fc.integer({ min: 1, max: 10 });

  await fc.assert(
    fc.property(ruleArbitrary, thousandthsOfWindow, tenthsOfLimit, (rule, thousandths, tenths) => {
      const limit = counterWindow(rule);
      const { windowUs } = numbersOf(limit);
      const key = createOpenKey(limit);
      const windowStart = boundaryFrom(limit, START_US);
      const spanStart = windowStart - windowUs + (windowUs / 1_000) * thousandths;
      const burst = Math.ceil((rule.limit * tenths) / 10);
      assert.ok(key.take(spanStart, burst));

      const lastInstant = spanStart + windowUs - 1;
      const returned = Number(
        (BigInt(burst) * BigInt(lastInstant - windowStart)) / BigInt(windowUs),
      );
      const available = rule.limit - burst + returned;
      if (available !== 0) assert.ok(key.take(lastInstant, available));
      assert.equal(key.take(lastInstant, 1), false, "and no more");
      if (burst + available === 2 * rule.limit - 1) worstCases += 1;
    }),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(worstCases > sized(40), `${worstCases} spans held one less than twice the limit`);
});

test("window counters: after even traffic any span allows at most the limit", async () => {
  let fullSpans = 0;

  await fc.assert(
    fc.property(
      ruleArbitrary,
      fc.integer({ min: 1, max: 10 }),
      fc.integer({ min: 0, max: 999 }),
      trafficArbitrary,
      (rule, tenths, offset, traffic) => {
        const limit = counterWindow(rule);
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

// When units return

/** Returns when an exact log of the allowed requests has at most `maxUsed` units in use. */
function whenLogAllows(
  allowed: readonly AllowedRequest[],
  { maxUsed, now, windowUs }: { maxUsed: number; now: number; windowUs: number },
): number {
  let at = now;
  let used = unitsBetween(allowed, now - windowUs + 1, now + 1);
  for (const request of allowed) {
    if (used <= maxUsed) break;
    if (request.at <= now - windowUs) continue;
    used -= request.cost;
    at = request.at + windowUs;
  }
  return at;
}

/** Returns when a sliding window has at most `maxUsed` units in use: in which window, and how far into it. */
function whenWindowAllows(
  allowed: readonly AllowedRequest[],
  { maxUsed, now, windowUs }: { maxUsed: number; now: number; windowUs: number },
) {
  const windowStart = now - (now % windowUs);
  const previous = unitsBetween(allowed, windowStart - windowUs, windowStart);
  const current = unitsBetween(allowed, windowStart, now + 1);
  const missing = previous + current - maxUsed;
  const timeToReturn = (units: number, { outOf }: { outOf: number }) => {
    return Number(ceilDivide(BigInt(units) * BigInt(windowUs), BigInt(outOf)));
  };

  if (missing <= previous) {
    return { windowStart, offsetUs: timeToReturn(missing, { outOf: previous }) };
  }
  return {
    windowStart: windowStart + windowUs,
    offsetUs: timeToReturn(missing - previous, { outOf: current }),
  };
}

test("window counters: units return evenly during the next window, at most a window apart from a log", async () => {
  let laterThanLog = 0;
  let earlierThanLog = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = counterWindow(rule);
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

        const waitUs = key.waitUs(now, cost);
        if (waitUs === 0 || waitUs === Number.POSITIVE_INFINITY) continue;

        const need = { maxUsed: rule.limit - cost, now, windowUs };
        const { windowStart, offsetUs } = whenWindowAllows(allowed, need);
        assert.equal(now + waitUs, windowStart + offsetUs);

        const behindLogUs = now + waitUs - whenLogAllows(allowed, need);
        assert.ok(behindLogUs <= offsetUs, `${behindLogUs} us later`);
        assert.ok(behindLogUs > -windowUs, `${-behindLogUs} us earlier`);
        if (behindLogUs > 0) laterThanLog += 1;
        if (behindLogUs < 0) earlierThanLog += 1;
      }
    }),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(laterThanLog > sized(300), `${laterThanLog} were denied for longer than by a log`);
  assert.ok(earlierThanLog > sized(100), `${earlierThanLog} were denied for a shorter time`);
});
