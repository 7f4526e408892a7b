// However reservations, settlements and checks interleave, the actual costs stay within the limit at every instant, as
// if they had been charged at once. A late settlement must not free units that others use.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingLog, tokenBucket } from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createPolicy } from "../../../src/policy/policy.ts";
import { createManualClock } from "../../support/manual-clock.ts";
import { numbersOf } from "../../support/numbers-of.ts";

interface Use {
  readonly atUs: number;
  units: number;
}

const steps = fc.array(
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
type Steps = typeof steps extends fc.Arbitrary<infer Value> ? Value : never;

/** Runs the steps over one limit. Returns the actual uses in order, and the remaining units. */
function run(limit: Limit, history: Steps): { uses: Use[]; remaining: number } {
  const clock = createManualClock();
  const store = new InMemory({ clock });
  const policy = createPolicy("api", { limits: [limit] });
  const part = (cost: number) => ({ policy, key: "a", cost });
  const uses: Use[] = [];
  const open: { readonly id: string; readonly use: Use }[] = [];

  for (const [index, { gapMs, act, units, which, share }] of history.entries()) {
    clock.advanceMs(gapMs);
    const use = { atUs: clock.now(), units };
    if (act === "check") {
      if (store.check({ policy, key: "a", cost: units }).allowed) uses.push(use);
    } else if (act === "reserve") {
      const id = `r${index}`;
      const record = { id, ttlUs: 86_400_000_000 };
      const receiptUs = record.ttlUs;
      const { done } = store.run({ kind: "take", parts: [part(units)], record, receiptUs });
      if (done) {
        uses.push(use);
        open.push({ id, use });
      }
    } else {
      const [settled] = open.splice(which % Math.max(open.length, 1), 1);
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

function usesOf(limit: Limit, history: Steps): Use[] {
  return run(limit, history).uses;
}

/** Returns the most units in one group. Each use has a group: all uses that belong together with it. */
function maxIn(uses: readonly Use[], isTogether: (first: Use, other: Use) => boolean): number {
  const sums = uses.map((first) => {
    const together = uses.filter((other) => isTogether(first, other));
    return together.reduce((sum, { units }) => sum + units, 0);
  });
  return Math.max(0, ...sums);
}

for (const { refill, perUs } of [
  { refill: "10/s", perUs: 10 / 1_000_000 },
  { refill: "7/s", perUs: 7 / 1_000_000 },
  { refill: "3/2s", perUs: 3 / 2_000_000 },
  { refill: "100/s", perUs: 100 / 1_000_000 },
]) {
  test(`a bucket of 10 at ${refill} never allows more than it has`, async () => {
    await fc.assert(
      fc.property(steps, (history) => {
        const uses = usesOf(tokenBucket({ capacity: 10, refill }), history);

        // Replay the actual costs in an ideal bucket.
        let available = 10;
        let lastUs = 0;
        for (const { atUs, units } of uses) {
          available = Math.min(10, available + (atUs - lastUs) * perUs) - units;
          lastUs = atUs;
          assert.ok(available > -1e-3, `${-available} too many in use`);
        }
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
  const within = (a: Use, b: Use) => b.atUs >= a.atUs && b.atUs < a.atUs + windowUs;

  await fc.assert(
    fc.property(steps, (history) => {
      const window = usesOf(fixedWindow({ limit: 10, window: "1s" }), history);
      assert.ok(maxIn(window, sameWindow) <= 10);

      const log = usesOf(slidingLog({ limit: 10, window: "1s" }), history);
      assert.ok(maxIn(log, within) <= 10);
    }),
    { numRuns: sized(10_000, 100) },
  );
});

test("without passing time, the units in use are the sum of the actual costs, settled in any order", async () => {
  const limits = [
    fixedWindow({ limit: 150, window: "1s" }),
    slidingLog({ limit: 150, window: "1s" }),
    tokenBucket({ capacity: 150, refill: "7/s" }),
    tokenBucket({ capacity: 150, refill: "10/s" }),
  ];

  await fc.assert(
    fc.property(steps, fc.constantFrom(...limits), (history, limit) => {
      const still = history.map((step) => ({ ...step, gapMs: 0 }));
      const { uses, remaining } = run(limit, still);
      const used = uses.reduce((sum, { units }) => sum + units, 0);

      // At 7/s the refill time of a unit is no whole number of microseconds, so a fraction of one may not be given
      // back.
      const lost = limit.algorithm === "token-bucket" && numbersOf(limit).partUs > 0 ? 1 : 0;
      assert.ok(remaining === 150 - used || remaining === 150 - used - lost, `${remaining}`);
    }),
    { numRuns: sized(5_000, 100) },
  );
});
