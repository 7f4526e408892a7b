// A sliding log records when units were taken, and each returns exactly one window later. So no span of that length
// allows more than the limit. The log has at most one entry for each unit, and one more in "debt": when later charges
// have put more than the limit in use.
//
// In the tables a row is one check of the same key, and the clock jumps to its time, also backwards. `resetAfterMs` is
// the time until the key is as unused, and a `retryAfterMs` of null means that no wait helps. The properties replay
// random bursts of requests, and end by asserting that they met the interesting cases often enough. An "open key" runs
// an algorithm without a store, and shows its state and its waits in microseconds.

import assert from "node:assert/strict";
import { createLimiter, type Limit, memoryStore, slidingLog } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { EntryLog } from "../../src/algorithms/state/entry-log.ts";
import { createManualClock } from "../support/manual-clock.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { runSteps } from "../support/step-table.ts";
import { createOpenKey, createTestKey, type OpenKey } from "../support/test-key.ts";
import {
  type AllowedRequest,
  busiestSpan,
  costOf,
  instantOf,
  replay,
  START_US,
  trafficArbitrary,
  unitsBetween,
} from "../support/traffic.ts";

const threeAMinute = slidingLog({ limit: 3, window: "1m" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs and resetAfterMs.
runSteps(
  "sliding log: each unit returns after a window",
  [threeAMinute],
  [
    [0, 1, true, 2, 0, 60_000],
    [10_000, 2, true, 0, 0, 60_000],
    [59_999, 1, false, 0, 1, 10_001],
    [59_999.999, 1, false, 0, 1, 10_001],
    [60_000, 1, true, 0, 0, 60_000],
    [60_000, 2, false, 0, 10_000, 60_000],
    [60_000, 3, false, 0, 60_000, 60_000],
    [70_000, 2, true, 0, 0, 60_000],
    [129_999, 3, false, 1, 1, 1],
    [130_000, 3, true, 0, 0, 60_000],
  ],
);

runSteps(
  "sliding log: a cost of 0 peeks, a cost above the limit is never allowed",
  [threeAMinute],
  [
    [0, 0, true, 3, 0, 0],
    [0, 4, false, 3, null, 0],
    [0, 3, true, 0, 0, 60_000],
    [0, 0, true, 0, 0, 60_000],
    [60_000, 0, true, 3, 0, 0],
  ],
);

runSteps(
  "sliding log: after a small clock step back, time stands still until the clock has caught up",
  [threeAMinute],
  [
    [60_000, 2, true, 1, 0, 60_000],
    [59_000, 1, true, 0, 0, 61_000],
    [59_000, 1, false, 0, 61_000, 61_000],
    [119_999, 1, false, 0, 1, 1],
    [120_000, 3, true, 0, 0, 60_000],
  ],
);

runSteps(
  "sliding log: after a clock step back of an hour, no wait is longer than a window",
  [threeAMinute],
  [
    [3_600_000, 2, true, 1, 0, 60_000],
    [3_610_000, 1, true, 0, 0, 60_000],
    [0, 1, false, 0, 60_000, 60_000],
    [59_999, 1, false, 0, 1, 1],
    [60_000, 3, true, 0, 0, 60_000],
  ],
);

runSteps(
  "sliding log: a clock stepped forward gives one limit, no more",
  [threeAMinute],
  [
    [0, 3, true, 0, 0, 60_000],
    [3_600_000, 3, true, 0, 0, 60_000],
    [3_600_000, 1, false, 0, 60_000, 60_000],
  ],
);

const ruleArbitrary = fc.record({
  limit: fc.oneof(
    { arbitrary: fc.integer({ min: 1, max: 12 }), weight: 4 },
    { arbitrary: fc.integer({ min: 1, max: 1_000_000 }), weight: 1 },
  ),
  window: fc
    .oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(60_000, 86_400_000))
    .map((ms) => `${ms}ms`),
});

test("sliding log: any span allows at most the limit, and a request within it is never denied", async () => {
  let denied = 0;
  let fullHistories = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = slidingLog(rule);
      const key = createTestKey([limit]);
      const allowed: AllowedRequest[] = [];
      replay(traffic, limit, key.clock, (cost) => {
        const now = key.clock.now();
        const used = unitsBetween(allowed, now - numbersOf(limit).windowUs + 1, now + 1);

        const decision = key.check(cost);
        assert.equal(decision.allowed, cost === 0 || used + cost <= rule.limit);
        if (decision.allowed) allowed.push({ at: now, cost });
        else if (cost <= rule.limit) denied += 1;
        assert.equal(decision.remaining, rule.limit - used - (decision.allowed ? cost : 0));
      });

      const max = busiestSpan(allowed, numbersOf(limit).windowUs);
      assert.ok(max <= rule.limit, `${max} of ${rule.limit}`);
      if (max === rule.limit) fullHistories += 1;
    }),
    { numRuns: sized(600, 150) },
  );

  assert.ok(denied > sized(600), `${denied} were denied for now`);
  assert.ok(
    fullHistories > sized(300),
    `${fullHistories} histories had a span that held the whole limit`,
  );
});

test("sliding log: allows the whole limit again in every window, exactly when each unit is a window old", async () => {
  await fc.assert(
    fc.property(
      ruleArbitrary,
      fc.uniqueArray(fc.integer({ min: 1, max: 999 }), { maxLength: 8 }),
      (rule, thousandths) => {
        const limit = slidingLog(rule);
        const key = createOpenKey(limit);
        const allowed: AllowedRequest[] = [];
        const offsets = [0, ...thousandths].sort((a, b) => a - b);
        const units = Math.min(offsets.length, rule.limit);
        const { windowUs } = numbersOf(limit);

        // In each round, one request at each offset. The first one takes what the others leave of the limit.
        for (let round = 0; round < 3; round += 1) {
          for (let index = 0; index < units; index += 1) {
            const offsetUs = Math.floor((windowUs * offsets[index]!) / 1_000);
            const at = START_US + round * windowUs + offsetUs;
            const cost = index === 0 ? rule.limit - units + 1 : 1;
            if (round > 0) assert.equal(key.take(at - 1, cost), false, "a microsecond before");
            assert.ok(key.take(at, cost));
            allowed.push({ at, cost });
          }
        }

        assert.equal(busiestSpan(allowed, windowUs), rule.limit);
      },
    ),
    { numRuns: 200 },
  );
});

// Besides taking and returning units, a history may make the limit soft for one take, change it, or step the clock
// back.
type Act = "take" | "charge" | "give" | "give-last" | "soft" | "raise" | "lower" | "step-back";

const actsArbitrary = fc.array(
  fc.constantFrom<Act[]>(
    ...(["take", "take", "take", "take", "charge", "charge", "give", "give-last"] as const),
    ...(["soft", "raise", "lower", "step-back"] as const),
  ),
  { minLength: 30, maxLength: 30 },
);

/** Asserts that a log has at most `max` entries, in order of time, and that its three summary numbers match them. */
function assertLogConsistent({ log, numbers }: OpenKey, max: number) {
  assert.ok(log.size <= max, `${log.size} entries of ${max}`);
  let sum = 0;
  for (let index = 0; index < log.size; index += 1) {
    assert.ok(log.unitsAt(index) >= 1);
    assert.ok(index === 0 || log.timeAt(index) > log.timeAt(index - 1), "one entry an instant");
    sum += log.unitsAt(index);
  }

  const isEmpty = log.size === 0;
  assert.equal(numbers.length, 3);
  const [used, newestAt, oldestAt] = numbers;
  assert.equal(used, sum);
  assert.equal(newestAt, isEmpty ? 0 : log.timeAt(log.size - 1));
  assert.equal(oldestAt, isEmpty ? 0 : log.timeAt(0));
}

/** Runs one operation on a log. */
function applyAct(
  key: OpenKey & { limit: Limit },
  kind: Act,
  now: number,
  cost: number,
  takenAtUs: number[],
) {
  switch (kind) {
    case "take":
      if (key.take(now, cost)) takenAtUs.push(now);
      break;
    case "charge":
      key.charge(now, cost);
      break;
    case "give":
      // Give back units of the last take but one, which lie inside the log.
      key.give(now, cost, takenAtUs.at(-2) ?? now);
      break;
    case "give-last":
      key.give(now, cost);
      break;
    case "soft":
      key.limit = slidingLog({ ...ruleOf(key.limit), soft: true });
      key.take(now, cost);
      key.limit = slidingLog(ruleOf(key.limit));
      break;
    case "raise":
      key.limit = slidingLog({ ...ruleOf(key.limit), limit: numbersOf(key.limit).limit + 3 });
      break;
    case "lower":
      key.limit = slidingLog({
        ...ruleOf(key.limit),
        limit: Math.ceil(numbersOf(key.limit).limit / 2),
      });
      break;
    case "step-back":
      // The caller has already moved the time.
      break;
  }
}

function ruleOf(given: Limit) {
  const { limit, windowUs } = numbersOf(given);
  return { limit, window: `${windowUs / 1_000}ms` };
}

test("sliding log: never more entries than units, plus one for debt, for random histories", async () => {
  let filled = 0;
  let inDebt = 0;

  await fc.assert(
    fc.property(
      fc.record({
        limit: fc.integer({ min: 1, max: 8 }),
        window: fc.integer({ min: 1, max: 500 }).map((ms) => `${ms}ms`),
      }),
      trafficArbitrary,
      actsArbitrary,
      (rule, traffic, acts) => {
        const key = createOpenKey(slidingLog(rule));
        const takenAtUs: number[] = [];
        let now = START_US;
        let previousSize = 0;
        traffic.forEach((burst, index) => {
          const kind = acts[index]!;
          now = instantOf(burst, key.limit, now);
          if (kind === "step-back") {
            now -= Math.floor(burst.share * 3 * numbersOf(key.limit).windowUs);
          }

          for (let time = 0; time < burst.times; time += 1) {
            applyAct(key, kind, now, costOf(burst, key.limit), takenAtUs);

            // A log in debt has one entry more. Under a lowered limit it still has the entries of the old one, and
            // loses them over time.
            const { limit } = numbersOf(key.limit);
            const used = key.numbers[0]!;
            const isInDebt = used > limit;
            assertLogConsistent(key, Math.max(isInDebt ? limit + 1 : limit, previousSize));

            previousSize = key.log.size;
            if (key.log.size === limit) filled += 1;
            if (isInDebt) inDebt += 1;
            if (kind === "take") now += 1;
          }
        });
      },
    ),
    { numRuns: sized(1_000, 250) },
  );

  assert.ok(filled > sized(500), `${filled} times it was full of entries`);
  assert.ok(inDebt > sized(500), `${inDebt} times more than the limit was in use`);
});

test("sliding log: units taken at one instant share an entry", () => {
  const key = createOpenKey(slidingLog({ limit: 5, window: "1s" }));
  for (let time = 0; time < 3; time += 1) assert.ok(key.take(START_US, 1));
  assert.equal(key.log.size, 1);

  assert.ok(key.take(START_US + 1, 1));
  assert.ok(key.take(START_US + 2, 1));
  assert.equal(key.log.size, 3);
});

test("sliding log: all charges beyond the limit share one more entry", () => {
  const fullLog = createOpenKey(slidingLog({ limit: 3, window: "1s" }));
  for (let time = 0; time < 3; time += 1) assert.ok(fullLog.take(START_US + time, 1));

  for (const after of [400_000, 500_000]) fullLog.charge(START_US + after, 1);

  assert.equal(fullLog.log.size, 4);
  assert.equal(
    fullLog.log.timeAt(3),
    START_US + 500_000,
    "of the later instant, for all its units",
  );
  assert.equal(fullLog.log.unitsAt(3), 2);
});

test("sliding log: its ring buffer keeps order while it grows, wraps, and drops entries anywhere", async () => {
  let timesGrown = 0;
  const stepArbitrary = fc.oneof(
    { arbitrary: fc.constant("push"), weight: 6 },
    { arbitrary: fc.constant("oldest"), weight: 3 },
    // The index of an entry to drop.
    { arbitrary: fc.nat(20), weight: 1 },
    { arbitrary: fc.constant("clear"), weight: 1 },
  );

  await fc.assert(
    fc.property(fc.array(stepArbitrary, { minLength: 60, maxLength: 120 }), (steps) => {
      const log = new EntryLog();
      const model: { at: number; units: number }[] = [];
      steps.forEach((step, index) => {
        if (step === "clear" && index % 10 === 0) {
          log.clear();
          model.length = 0;
        } else if (step === "oldest" && model.length > 0) {
          log.dropOldest();
          model.shift();
        } else if (typeof step === "number" && step < model.length) {
          log.drop(step);
          model.splice(step, 1);
        } else {
          const units = step === "push" ? 1 : 2;
          log.push(index, units);
          model.push({ at: index, units });
        }

        const entries = model.map((_, entry) => ({
          at: log.timeAt(entry),
          units: log.unitsAt(entry),
        }));
        assert.deepEqual(entries, model);
        assert.equal(log.size, model.length);
        if (model.length > 16) timesGrown += 1;
      });
    }),
    { numRuns: sized(300, 75) },
  );

  assert.ok(timesGrown > sized(300), `${timesGrown} times it held more than 16`);
});

/** Creates a limiter whose calls lie 1 ms apart, so each has its own entry. `settle` returns the remaining units. */
function createLogLimiter(limit: number) {
  const clock = createManualClock();
  const limiter = createLimiter({
    store: memoryStore({ clock }),
    clock,
    policies: { log: { limits: [slidingLog({ limit, window: "1h" })] } },
  });
  const asked = { policy: "log", key: "k" };
  return {
    async reserve() {
      clock.advanceMs(1);
      return limiter.reserve(asked);
    },
    async settle(reservation: { readonly id: string }, actual: number) {
      clock.advanceMs(1);
      return (await limiter.settle({ ...asked, id: reservation.id }, actual)).remaining;
    },
  };
}

test("sliding log: in debt, it still returns the unused part of its newest reservation", async () => {
  const { reserve, settle } = createLogLimiter(3);
  const first = await reserve();
  const second = await reserve();
  const third = await reserve();

  assert.equal(await settle(first, 2), 0, "4 in use");
  assert.equal(await settle(second, 0), 0, "3 in use");
  assert.equal(await settle(third, 0), 1, "2 in use");
});

test("sliding log: in debt after several charges, it still returns unused reservations", async () => {
  const { reserve, settle } = createLogLimiter(5);
  const reservations = [];
  for (let index = 0; index < 5; index += 1) reservations.push(await reserve());

  const actuals = [2, 2, 0, 0, 0];
  const remaining = [];
  for (const [index, actual] of actuals.entries()) {
    remaining.push(await settle(reservations[index]!, actual));
  }

  // Of the limit of 5, these leave 6, 7, 6, 5 and 4 units in use.
  assert.deepEqual(remaining, [0, 0, 0, 0, 1]);
});

test("sliding log: beyond a soft limit, it has one entry for each hundredth of its window", () => {
  const key = createOpenKey(slidingLog({ limit: 3, window: "1s", soft: true }));
  for (let ms = 1; ms <= 3_000; ms += 1) {
    key.charge(START_US + 1_000 * ms, 1);
    // The 3 entries of the limit, 100 hundredths, and a partial one at each end of the window.
    assert.ok(key.log.size <= 3 + 102, `${key.log.size} entries`);
  }
});
