// A refund gives units back to a key, but never fills it above its limit. Leaky buckets and concurrency limits ignore
// refunds; the other algorithms are called COUNTING.
//
// The properties replay random "traffic": bursts of requests whose pauses and costs are scaled to the limit. Each
// counts the interesting cases in `coverage`, and fails if it met too few.

import assert from "node:assert/strict";
import { type AlgorithmName, type Decision, type Limit, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { ALGORITHMS, COUNTING, limitArbitraries } from "../support/any-limit.ts";
import type { Rule } from "../support/bucket-oracle.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { createTestKey, type TestKey } from "../support/test-key.ts";
import { type AllowedRequest, replay, trafficArbitrary } from "../support/traffic.ts";

/** Random limits of one algorithm that deny, unlike soft ones. */
const hardLimitOf = (algorithm: AlgorithmName) => limitArbitraries(false)[algorithm];

/** Refunds units, compares the result with the state `before`, and returns it. */
function refundAndVerify(key: TestKey, limit: Limit, units: number, before: Decision): Decision {
  const { algorithm, limit: size } = numbersOf(limit);
  const { decision } = key.refund(units);

  const max = Math.min(size, before.remaining + units);
  if (!COUNTING.includes(algorithm)) {
    assert.deepEqual(decision, before);
  } else {
    assert.equal(decision.remaining, max);
  }
  assert.ok(decision.remaining >= before.remaining && decision.remaining <= size);
  assert.deepEqual(key.peek(0), decision);
  return decision;
}

/** A sliding window does not know when the other units of a span were taken, so they may last a twentieth longer. */
function assertUndone(limit: Limit, decision: Decision, before: Decision): void {
  const { algorithm, limit: size, windowUs } = numbersOf(limit);
  const joinsRequests = algorithm === "sliding-window" && size > 20;
  const delayMs = joinsRequests ? decision.resetAfterMs - before.resetAfterMs : 0;

  assert.ok(delayMs >= 0 && delayMs <= Math.ceil(windowUs / 20_000), `${delayMs} ms later`);
  const expected = { ...before, resetAfterMs: before.resetAfterMs + delayMs };
  assert.deepEqual(decision, expected, "as before it was taken");
}

/** The requests of a history take these actions in turn. */
const ACTIONS = ["check and undo", "check", "refund"] as const;

for (const algorithm of ALGORITHMS) {
  const supportsRefunds = COUNTING.includes(algorithm);
  const returned = supportsRefunds ? "the units taken, and never more" : "nothing";

  test(`${algorithm}: a refund returns ${returned}`, async () => {
    const coverage = { freedUnits: 0, leftKeyFull: 0, undidCheck: 0 };

    await fc.assert(
      fc.property(hardLimitOf(algorithm), trafficArbitrary, (limit, traffic) => {
        const key = createTestKey([limit]);
        let turn = 0;
        replay(traffic, limit, key.clock, (cost) => {
          const action = ACTIONS[turn % ACTIONS.length];
          turn += 1;
          const before = key.peek(0);

          if (action === "refund") {
            const { remaining } = refundAndVerify(key, limit, cost, before);
            if (remaining > before.remaining) coverage.freedUnits += 1;
            if (remaining === numbersOf(limit).limit) coverage.leftKeyFull += 1;
            return;
          }

          const isTaken = cost > 0 && key.check(cost).allowed;
          if (isTaken && action === "check and undo" && supportsRefunds) {
            assertUndone(limit, key.refund(cost).decision, before);
            coverage.undidCheck += 1;
            key.check(cost);
          }
        });
      }),
      { numRuns: 150 },
    );

    if (supportsRefunds) {
      assert.ok(coverage.freedUnits > 200, JSON.stringify(coverage));
      assert.ok(coverage.leftKeyFull > 100, JSON.stringify(coverage));
      assert.ok(coverage.undidCheck > 200, JSON.stringify(coverage));
    }
  });
}

const bucketRule = fc.record({
  capacity: fc.integer({ min: 1, max: 12 }),
  units: fc.constantFrom(1, 3, 7, 999_983),
  periodMs: fc.integer({ min: 1, max: 100_000 }),
});

/** Units that were taken (`cost`) or refunded (`given`) at an instant. */
type BucketEvent = AllowedRequest & { given: number };

function assertNoSpanExceedsCapacity(
  events: readonly BucketEvent[],
  { capacity, units, periodMs }: Rule,
): void {
  // `level` is what was taken, less the refill and the refunds, scaled to whole numbers. Its rise since its lowest
  // point is the net use of the worst span that ends now.
  const perUnit = BigInt(periodMs) * 1_000n;
  let lowest: bigint | undefined;
  let level = 0n;
  let last = events[0]?.at ?? 0;
  for (const { at, cost, given } of events) {
    level -= BigInt(units) * BigInt(at - last) + BigInt(given) * perUnit;
    last = at;
    if (lowest === undefined || level < lowest) lowest = level;
    level += BigInt(cost) * perUnit;
    assert.ok(level - lowest <= BigInt(capacity) * perUnit);
  }
}

test("token bucket: any span allows at most the capacity, the refill and the refunds", async () => {
  const coverage = { freedUnits: 0, tookMoreThanCapacity: 0 };

  await fc.assert(
    fc.property(bucketRule, trafficArbitrary, (rule, traffic) => {
      const { capacity, units, periodMs } = rule;
      const limit = tokenBucket({ capacity, refill: `${units}/${periodMs}ms` });
      const key = createTestKey([limit]);
      const events: BucketEvent[] = [];
      let turn = 0;
      replay(traffic, limit, key.clock, (cost) => {
        const isRefund = ACTIONS[turn % ACTIONS.length] === "refund";
        turn += 1;
        const at = key.clock.now();

        if (isRefund) {
          const { remaining } = key.peek(0);
          const given = key.refund(cost).decision.remaining - remaining;
          events.push({ at, cost: 0, given });
          if (given > 0) coverage.freedUnits += 1;
        } else if (key.check(cost).allowed) {
          events.push({ at, cost, given: 0 });
        }
      });

      assertNoSpanExceedsCapacity(events, rule);
      const taken = events.reduce((sum, { cost }) => sum + cost, 0);
      if (taken > capacity) coverage.tookMoreThanCapacity += 1;
    }),
    { numRuns: 300 },
  );

  assert.ok(coverage.freedUnits > 300, JSON.stringify(coverage));
  assert.ok(coverage.tookMoreThanCapacity > 100, JSON.stringify(coverage));
});
