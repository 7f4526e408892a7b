// Units that are given back or charged later, for every algorithm. A refund never fills a key above its limit. `settle`
// gives back only units that are still in use, and its charges can cause a debt.
//
// The properties replay random "traffic": bursts of requests whose pauses and costs are scaled to the limit. Each
// counts the interesting cases in `coverage`, and fails if it met too few. A "ledger" is a simple model of the units in
// use. A key is in debt if more than its limit is in use.

import assert from "node:assert/strict";
import {
  type AlgorithmName,
  type Decision,
  fixedWindow,
  type Limit,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { ALGORITHMS, COUNTING, limitArbitraries } from "../support/any-limit.ts";
import type { Rule } from "../support/bucket-oracle.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, createTestKey, type TestKey } from "../support/test-key.ts";
import { type AllowedRequest, replay, START_US, trafficArbitrary } from "../support/traffic.ts";
import { createLedger, type Ledger } from "./ledgers.ts";

/** Random limits of one algorithm that deny, unlike soft ones. */
const hardLimitOf = (algorithm: AlgorithmName) => limitArbitraries(false)[algorithm];

/** Refunds units, compares the result with the state `before`, and returns it. */
function refundAndVerify(key: TestKey, limit: Limit, units: number, before: Decision): Decision {
  const { algorithm, limit: size } = numbersOf(limit);
  const { decision } = key.refund(units);

  const max = Math.min(size, before.remaining + units);
  if (!COUNTING.includes(algorithm)) {
    assert.deepEqual(decision, before);
  } else if (algorithm === "sliding-window") {
    // The refund may return units of the previous window, which count only in part.
    assert.ok(decision.remaining <= max);
  } else {
    assert.equal(decision.remaining, max);
  }
  assert.ok(decision.remaining >= before.remaining && decision.remaining <= size);
  assert.deepEqual(key.peek(0), decision);
  return decision;
}

for (const algorithm of ALGORITHMS) {
  const supportsRefunds = COUNTING.includes(algorithm);
  const returned = supportsRefunds ? "the units taken, and never more" : "nothing";
  test(`${algorithm}: a refund returns ${returned}`, async () => {
    const coverage = { given: 0, full: 0, again: 0 };
    await fc.assert(
      fc.property(hardLimitOf(algorithm), trafficArbitrary, (limit, traffic) => {
        const key = createTestKey([limit]);

        // Requests take turns: a check that is refunded and repeated, a plain check, and a plain refund.
        let turn = 0;
        replay(traffic, limit, key.clock, (cost) => {
          turn += 1;
          const before = key.peek(0);
          if (turn % 3 === 0) {
            const decision = refundAndVerify(key, limit, cost, before);
            if (decision.remaining > before.remaining) coverage.given += 1;
            if (decision.remaining === numbersOf(limit).limit) coverage.full += 1;
            return;
          }

          const isTaken = cost > 0 && key.check(cost).allowed;
          if (isTaken && turn % 3 === 1 && supportsRefunds) {
            assert.deepEqual(key.refund(cost).decision, before, "as before it was taken");
            coverage.again += 1;
            key.check(cost);
          }
        });
      }),
      { numRuns: 150 },
    );
    assert.ok(
      !supportsRefunds || (coverage.given > 200 && coverage.full > 100 && coverage.again > 200),
      JSON.stringify(coverage),
    );
  });
}

const HUGE_CHARGE = 1_000_000_000;

const windowRule = fc.record({
  limit: fc.integer({ min: 1, max: 12 }),
  window: fc
    .oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(60_000, 86_400_000))
    .map((ms) => `${ms}ms`),
});

/** Returns a limit with an empty ledger. It is a function so that fast-check can run a case again. */
type CreateModel = () => { limit: Limit; ledger: Ledger };

const bucketRule = fc.record({
  capacity: fc.integer({ min: 1, max: 12 }),
  units: fc.constantFrom(1, 3, 7, 999_983),
  periodMs: fc.integer({ min: 1, max: 100_000 }),
});

const modelOf = (limit: Limit) => () => ({ limit, ledger: createLedger(limit) });

const MODELS: Record<string, fc.Arbitrary<CreateModel>> = {
  "token-bucket": bucketRule.map((rule) => {
    const { capacity, units, periodMs } = rule;
    const limit = tokenBucket({ capacity, refill: `${units}/${periodMs}ms` });
    return () => ({ limit, ledger: createLedger(limit, rule) });
  }),
  "fixed-window": windowRule.map((rule) => modelOf(fixedWindow(rule))),
  "sliding-window": windowRule.map((rule) => modelOf(slidingWindow(rule))),
  // The extra room keeps the log from running out of entries. A full log charges all units to its last entry.
  "sliding-log": windowRule.map((rule) => modelOf(slidingLog({ ...rule, limit: rule.limit + 60 }))),
  "calendar-window": limitArbitraries(false)["calendar-window"].map(modelOf),
};

for (const [algorithm, modelArbitrary] of Object.entries(MODELS)) {
  test(`${algorithm}: reserve, settle and refund match a ledger`, async () => {
    const coverage = { less: 0, more: 0, debt: 0, nothing: 0 };
    // For each turn, the actual cost in sixths of the estimate. It also picks the reservation to settle.
    const actuals = fc.array(fc.nat(12), { minLength: 60, maxLength: 60 });
    await fc.assert(
      fc.property(modelArbitrary, trafficArbitrary, actuals, (create, traffic, shares) => {
        const { limit, ledger } = create();
        const key = createTestKey([limit]);
        const reservations: { id: string; at: number; estimate: number }[] = [];
        const shortBursts = traffic.map(({ times, ...burst }) => ({
          ...burst,
          times: Math.min(times, 2),
        }));

        // Every fifth turn is a refund. Other even turns settle an open reservation, and the rest reserve.
        let turn = 0;
        replay(shortBursts, limit, key.clock, (cost) => {
          const now = key.clock.now();
          const share = shares[turn % shares.length]!;
          const id = `r${turn}`;
          turn += 1;
          const expectedRemaining = () => Math.max(numbersOf(limit).limit - ledger.used(now), 0);

          if (turn % 5 === 0) {
            ledger.give(now, cost, Number.POSITIVE_INFINITY);
            key.refund(cost);
          } else if (turn % 2 === 0 && reservations.length > 0) {
            const [picked] = reservations.splice(share % reservations.length, 1);
            const { id: settledId, at, estimate } = picked!;
            // From nothing to twice the estimate.
            const asked = Math.floor((estimate * share) / 6);
            // A bucket also refills by itself, so its refunds need another oracle: see refunds.test.ts.
            const actual = algorithm === "token-bucket" ? Math.max(asked, estimate) : asked;
            const before = ledger.used(now);
            if (actual > estimate) ledger.charge(now, actual - estimate);
            else ledger.give(now, estimate - actual, at);

            const { decision, done } = key.settle(settledId, actual);
            assert.equal(done, true);
            assert.equal(decision.remaining, expectedRemaining(), `${actual} of ${estimate}`);
            assert.deepEqual(key.settle(settledId, 0).decision, decision, "settled once");
            coverage[actual > estimate ? "more" : "less"] += 1;
            if (actual < estimate && ledger.used(now) === before) coverage.nothing += 1;
          } else if (key.reserve(id, cost).done && cost > 0) {
            ledger.take(now, cost);
            reservations.push({ id, at: now, estimate: cost });
          }

          assert.equal(key.peek(0).remaining, expectedRemaining());
          if (algorithm === "token-bucket") {
            assert.ok(ledger.used(now) <= 2 * numbersOf(limit).limit);
          }
          if (ledger.used(now) > numbersOf(limit).limit) coverage.debt += 1;
        });
      }),
      { numRuns: 300 },
    );

    const enough = coverage.less > 200 && coverage.more > 200 && coverage.debt > 30;
    assert.ok(
      enough && (algorithm === "token-bucket" || coverage.nothing > 50),
      JSON.stringify(coverage),
    );
  });

  test(`${algorithm}: a higher cost causes a debt, which ends; only a bucket has a floor`, async () => {
    await fc.assert(
      fc.property(modelArbitrary, fc.nat(12), (create, taken) => {
        const { limit } = create();
        const key = createOpenKey(limit);
        const takenUnits = Math.min(taken, numbersOf(limit).limit);
        assert.ok(key.take(START_US, takenUnits));
        key.charge(START_US, 1);
        assert.equal(key.used(START_US), takenUnits + 1);

        for (let time = 0; time < 2; time += 1) {
          key.charge(START_US, HUGE_CHARGE);
          const whole = takenUnits + 1 + (time + 1) * HUGE_CHARGE;
          assert.equal(
            key.used(START_US),
            algorithm === "token-bucket" ? 2 * numbersOf(limit).limit : whole,
          );
        }

        assert.equal(key.take(START_US, 1), false);
        const wait = key.waitUs(START_US, numbersOf(limit).limit);
        // A bucket must refill its debt and its capacity. A sliding window counts units in the next window too.
        const windows = ["token-bucket", "sliding-window"].includes(algorithm) ? 2 : 1;
        const longest =
          algorithm === "calendar-window"
            ? key.resetUs(START_US)
            : windows * numbersOf(limit).windowUs;
        assert.ok(wait > 0 && wait <= longest, `${wait} of ${longest}`);
        assert.ok(key.take(START_US + wait, numbersOf(limit).limit), "and then all of it");
      }),
      { numRuns: 100 },
    );
  });
}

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
  const coverage = { given: 0, beyond: 0 };
  await fc.assert(
    fc.property(bucketRule, trafficArbitrary, (rule, traffic) => {
      const { capacity, units, periodMs } = rule;
      const limit = tokenBucket({ capacity, refill: `${units}/${periodMs}ms` });
      const key = createTestKey([limit]);
      const events: BucketEvent[] = [];
      let turn = 0;
      replay(traffic, limit, key.clock, (cost) => {
        turn += 1;
        const at = key.clock.now();
        if (turn % 3 !== 0) {
          if (key.check(cost).allowed) events.push({ at, cost, given: 0 });
          return;
        }
        const { remaining } = key.peek(0);
        const given = key.refund(cost).decision.remaining - remaining;
        events.push({ at, cost: 0, given });
        if (given > 0) coverage.given += 1;
      });

      assertNoSpanExceedsCapacity(events, rule);
      const taken = events.reduce((sum, { cost }) => sum + cost, 0);
      if (taken > capacity) coverage.beyond += 1;
    }),
    { numRuns: 300 },
  );

  assert.ok(coverage.given > 300 && coverage.beyond > 100, JSON.stringify(coverage));
});
