// A sliding log records when units were taken, and each returns exactly one window later. So no span of that length
// allows more than the limit. A key is in "debt" if later charges have put more than the limit in use.
//
// In the tables a row is one check of the same key, and the clock jumps to its time, also backwards. `resetAfterMs` is
// the time until all units are back, and a `retryAfterMs` of null means that no wait helps. The properties replay
// random bursts of requests. An "open key" runs the algorithm without a store, in microseconds.

import assert from "node:assert/strict";
import { createLimiter, memoryStore, slidingLog } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createManualClock } from "../support/manual-clock.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { runSteps } from "../support/step-table.ts";
import { createOpenKey, createTestKey } from "../support/test-key.ts";
import {
  type AllowedRequest,
  busiestSpan,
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
