// However reservations, settlements and checks interleave, the actual costs stay within the limit at every instant, as
// if they had been charged at once. A late settlement must not free units that others use.
//
// A random history is played against a store in memory. Each allowed check or reservation is recorded as a "use", whose
// units a settlement lowers to the actual cost. The tests then judge these uses without the store.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingLog, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { numbersOf } from "../../support/numbers-of.ts";

const LIMIT = 10;
const DAY_US = 86_400_000_000;
/** Absorbs the rounding errors of floating-point numbers. */
const TOLERANCE = 1e-3;

interface Use {
  readonly atUs: number;
  /** The estimate at first, and the actual cost after a settlement. */
  units: number;
}

const historyArbitrary = fc.array(
  fc.record({
    gapMs: fc.oneof(fc.constantFrom(0, 0, 100, 500), fc.nat(400), fc.constant(3_000)),
    act: fc.constantFrom("check", "reserve", "reserve", "settle", "settle"),
    units: fc.integer({ min: 1, max: 10 }),
    /** Index of the reservation to settle, and the share of its estimate. */
    which: fc.nat(8),
    share: fc.constantFrom(0, 0.5, 1),
  }),
  { minLength: 2, maxLength: 40 },
);
type History = typeof historyArbitrary extends fc.Arbitrary<infer Value> ? Value : never;

/** Runs the steps over one limit. Returns the actual uses in order, and the remaining units. */
function play(limit: Limit, history: History): { uses: Use[]; remaining: number } {
  const clock = createManualClock();
  const store = new InMemory({ clock });
  const policy = createPolicy("api", { limits: [limit] });
  const part = (cost: number) => ({ policy, key: "a", cost });
  const uses: Use[] = [];
  const unsettled: { readonly id: string; readonly use: Use }[] = [];

  for (const [index, { gapMs, act, units, which, share }] of history.entries()) {
    clock.advanceMs(gapMs);
    const use = { atUs: clock.now(), units };
    if (act === "check") {
      if (store.check({ policy, key: "a", cost: units }).allowed) uses.push(use);
    } else if (act === "reserve") {
      const id = `r${index}`;
      const record = { id, ttlUs: DAY_US };
      const receiptUs = record.ttlUs;
      const { done } = store.run({ kind: "take", parts: [part(units)], record, receiptUs });
      if (done) {
        uses.push(use);
        unsettled.push({ id, use });
      }
    } else {
      const [settled] = unsettled.splice(which % Math.max(unsettled.length, 1), 1);
      if (settled === undefined) continue;
      settled.use.units = Math.floor(settled.use.units * share);
      store.run({
        kind: "settle",
        parts: [{ ...part(0), used: settled.use.units }],
        id: settled.id,
      });
    }
  }

  return { uses, remaining: store.peek({ policy, key: "a", cost: 0 }).remaining };
}

function usesOf(limit: Limit, history: History): Use[] {
  return play(limit, history).uses;
}

/** Sums up, for each use, all uses that count together with it. Returns the largest sum. */
function maxUnitsTogether(
  uses: readonly Use[],
  isTogether: (first: Use, other: Use) => boolean,
): number {
  const sums = uses.map((first) => {
    const together = uses.filter((other) => isTogether(first, other));
    return together.reduce((sum, { units }) => sum + units, 0);
  });
  return Math.max(0, ...sums);
}

/** Replays the uses in an exact bucket of LIMIT units, which gains `refillPerUs` units in a microsecond. */
function assertFitsIdealBucket(uses: readonly Use[], refillPerUs: number): void {
  let available = LIMIT;
  let lastUs = 0;
  for (const { atUs, units } of uses) {
    available = Math.min(LIMIT, available + (atUs - lastUs) * refillPerUs) - units;
    lastUs = atUs;
    assert.ok(available > -TOLERANCE, `${-available} too many in use`);
  }
}

for (const { refill, perUs } of [
  { refill: "10/s", perUs: 10 / 1_000_000 },
  { refill: "7/s", perUs: 7 / 1_000_000 },
  { refill: "3/2s", perUs: 3 / 2_000_000 },
  { refill: "100/s", perUs: 100 / 1_000_000 },
]) {
  test(`a bucket of 10 at ${refill} never allows more than it has`, async () => {
    await fc.assert(
      fc.property(historyArbitrary, (history) => {
        const uses = usesOf(tokenBucket({ capacity: LIMIT, refill }), history);

        assertFitsIdealBucket(uses, perUs);
      }),
      { numRuns: sized(10_000, 100) },
    );
  });
}

test("a fixed window and a log of 10 never allow more than 10", async () => {
  const windowUs = 1_000_000;
  const sameWindow = (a: Use, b: Use) => {
    return Math.floor(a.atUs / windowUs) === Math.floor(b.atUs / windowUs);
  };
  const startsWithinWindow = (a: Use, b: Use) => b.atUs >= a.atUs && b.atUs < a.atUs + windowUs;

  await fc.assert(
    fc.property(historyArbitrary, (history) => {
      const window = usesOf(fixedWindow({ limit: LIMIT, window: "1s" }), history);
      assert.ok(maxUnitsTogether(window, sameWindow) <= LIMIT);

      const log = usesOf(slidingLog({ limit: LIMIT, window: "1s" }), history);
      assert.ok(maxUnitsTogether(log, startsWithinWindow) <= LIMIT);
    }),
    { numRuns: sized(10_000, 100) },
  );
});

const LARGE_LIMIT = 150;

test("without passing time, the units in use are the sum of the actual costs, settled in any order", async () => {
  const limits = [
    fixedWindow({ limit: LARGE_LIMIT, window: "1s" }),
    slidingLog({ limit: LARGE_LIMIT, window: "1s" }),
    tokenBucket({ capacity: LARGE_LIMIT, refill: "7/s" }),
    tokenBucket({ capacity: LARGE_LIMIT, refill: "10/s" }),
  ];

  await fc.assert(
    fc.property(historyArbitrary, fc.constantFrom(...limits), (history, limit) => {
      const atOneInstant = history.map((step) => ({ ...step, gapMs: 0 }));
      const { uses, remaining } = play(limit, atOneInstant);
      const used = uses.reduce((sum, { units }) => sum + units, 0);

      // At 7/s the refill time of a unit is no whole number of microseconds, so a fraction of one may not be given
      // back.
      const roundingLoss =
        limit.algorithm === "token-bucket" && numbersOf(limit).partUs > 0 ? 1 : 0;
      assert.ok(
        remaining === LARGE_LIMIT - used || remaining === LARGE_LIMIT - used - roundingLoss,
        `${remaining}`,
      );
    }),
    { numRuns: sized(5_000, 100) },
  );
});
