// A reservation takes an estimate, and its settlement corrects that to the actual cost. A lower cost gives back only
// units that are still in use. A higher one can put the key in debt: more than its limit is then in use.
//
// The first property replays random bursts of requests on a key and on a "ledger", a simple model of the units in use.
// It counts the interesting cases in `coverage`, and fails if it met too few.

import assert from "node:assert/strict";
import {
  type AlgorithmName,
  fixedWindow,
  type Limit,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { limitArbitraries } from "../support/any-limit.ts";
import type { Rule } from "../support/bucket-oracle.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { createOpenKey, createTestKey, type OpenKey } from "../support/test-key.ts";
import { replay, START_US, trafficArbitrary } from "../support/traffic.ts";
import { createLedger, type Ledger } from "./ledgers.ts";

const windowRule = fc.record({
  limit: fc.integer({ min: 1, max: 12 }),
  window: fc
    .oneof(fc.integer({ min: 1, max: 10_000 }), fc.constantFrom(60_000, 86_400_000))
    .map((ms) => `${ms}ms`),
});

const bucketRule = fc.record({
  capacity: fc.integer({ min: 1, max: 12 }),
  units: fc.constantFrom(1, 3, 7, 999_983),
  periodMs: fc.integer({ min: 1, max: 100_000 }),
});

/** What differs between the algorithms. */
interface Subject {
  readonly algorithm: AlgorithmName;
  /** Random limits. Each run creates its own ledger, so that fast-check can repeat a case. */
  readonly models: fc.Arbitrary<{ limit: Limit; newLedger: () => Ledger }>;
  /** Whether the ledger can predict a settlement below the estimate. If not, no such settlement is made. */
  readonly predictsLowerCosts: boolean;
  /** The most units that can be in use, as a multiple of the limit. */
  readonly maxUsedInLimits: number;
  /** The longest that a key in debt waits for its whole limit, from START_US on. */
  readonly longestWaitUs: (limit: Limit, key: OpenKey) => number;
}

const modelOf = (limit: Limit, rule?: Rule) => ({
  limit,
  newLedger: () => createLedger(limit, rule),
});
const oneWindowUs = (limit: Limit) => numbersOf(limit).windowUs;
const twoWindowsUs = (limit: Limit) => 2 * numbersOf(limit).windowUs;
const WINDOW_TRAITS = { predictsLowerCosts: true, maxUsedInLimits: Number.POSITIVE_INFINITY };

const SUBJECTS: Subject[] = [
  {
    algorithm: "token-bucket",
    models: bucketRule.map((rule) => {
      const { capacity, units, periodMs } = rule;
      return modelOf(tokenBucket({ capacity, refill: `${units}/${periodMs}ms` }), rule);
    }),
    // A bucket also refills by itself, so lower costs need the model of state/refunds.test.ts.
    predictsLowerCosts: false,
    maxUsedInLimits: 2,
    longestWaitUs: twoWindowsUs,
  },
  {
    algorithm: "fixed-window",
    models: windowRule.map((rule) => modelOf(fixedWindow(rule))),
    ...WINDOW_TRAITS,
    longestWaitUs: oneWindowUs,
  },
  {
    algorithm: "sliding-window",
    // It is exact while fewer than 20 units are in use. sliding-window.properties.test.ts has the larger counts.
    models: windowRule.map((rule) =>
      modelOf(slidingWindow({ ...rule, limit: 1 + (rule.limit % 4) })),
    ),
    ...WINDOW_TRAITS,
    longestWaitUs: oneWindowUs,
  },
  {
    algorithm: "sliding-log",
    // The extra room keeps the log from running out of entries. A full log charges all units to its last entry.
    models: windowRule.map((rule) => modelOf(slidingLog({ ...rule, limit: rule.limit + 60 }))),
    ...WINDOW_TRAITS,
    longestWaitUs: oneWindowUs,
  },
  {
    algorithm: "calendar-window",
    models: limitArbitraries(false)["calendar-window"].map((limit) => modelOf(limit)),
    ...WINDOW_TRAITS,
    longestWaitUs: (_limit, key) => key.resetUs(START_US),
  },
];

interface Reservation {
  readonly id: string;
  readonly atUs: number;
  readonly estimate: number;
}

/** Creates a key whose calls are also applied to a ledger. `open` has the reservations that are not yet settled. */
function createMirroredKey(limit: Limit, ledger: Ledger) {
  const key = createTestKey([limit]);
  const open: Reservation[] = [];
  const used = () => ledger.used(key.clock.now());
  const expectedRemaining = () => Math.max(numbersOf(limit).limit - used(), 0);

  return {
    clock: key.clock,
    open,
    used,
    assertMatchesLedger: () => assert.equal(key.peek(0).remaining, expectedRemaining()),

    reserve(id: string, estimate: number): void {
      const { done } = key.reserve(id, estimate);
      if (!done || estimate === 0) return;
      ledger.take(key.clock.now(), estimate);
      open.push({ id, atUs: key.clock.now(), estimate });
    },

    refund(units: number): void {
      ledger.give(key.clock.now(), units, Number.POSITIVE_INFINITY);
      key.refund(units);
    },

    settle(reservation: Reservation, actual: number): void {
      const { id, atUs, estimate } = reservation;
      open.splice(open.indexOf(reservation), 1);
      if (actual > estimate) ledger.charge(key.clock.now(), actual - estimate);
      else ledger.give(key.clock.now(), estimate - actual, atUs);

      const { decision, done } = key.settle(id, actual);
      assert.equal(done, true);
      assert.equal(decision.remaining, expectedRemaining(), `${actual} of ${estimate}`);
      assert.deepEqual(key.settle(id, 0).decision, decision, "a second settlement changes nothing");
    },
  };
}

/** The requests take these actions in turn. If nothing is open to settle, a request reserves. */
const ACTIONS = [
  ...(["reserve", "settle", "reserve", "settle", "refund"] as const),
  ...(["settle", "reserve", "settle", "reserve", "refund"] as const),
];

/** For each turn, a choice of the reservation to settle, and its actual cost in sixths of the estimate. */
const settlementsArbitrary = fc
  .array(fc.nat(12), { minLength: 60, maxLength: 60 })
  .map((draws) => draws.map((draw) => ({ choice: draw, sixths: draw })));

for (const { algorithm, models, predictsLowerCosts, maxUsedInLimits } of SUBJECTS) {
  test(`${algorithm}: reserve, settle and refund match a ledger`, async () => {
    const coverage = { withinEstimate: 0, aboveEstimate: 0, inDebt: 0, tooLateToGiveBack: 0 };

    await fc.assert(
      fc.property(models, trafficArbitrary, settlementsArbitrary, (model, traffic, settlements) => {
        const { limit } = numbersOf(model.limit);
        const key = createMirroredKey(model.limit, model.newLedger());
        const shortBursts = traffic.map((burst) => ({ ...burst, times: Math.min(burst.times, 2) }));

        function settleOne({ choice, sixths }: { choice: number; sixths: number }): void {
          const reservation = key.open[choice % key.open.length]!;
          const { estimate } = reservation;
          const drawnCost = Math.floor((estimate * sixths) / 6);
          const actual = predictsLowerCosts ? drawnCost : Math.max(drawnCost, estimate);
          const usedBefore = key.used();

          key.settle(reservation, actual);

          coverage[actual > estimate ? "aboveEstimate" : "withinEstimate"] += 1;
          if (actual < estimate && key.used() === usedBefore) coverage.tooLateToGiveBack += 1;
        }

        let turn = 0;
        replay(shortBursts, model.limit, key.clock, (cost) => {
          const action = ACTIONS[turn % ACTIONS.length];
          const settlement = settlements[turn % settlements.length]!;
          if (action === "refund") key.refund(cost);
          else if (action === "settle" && key.open.length > 0) settleOne(settlement);
          else key.reserve(`r${turn}`, cost);
          turn += 1;

          key.assertMatchesLedger();
          assert.ok(key.used() <= maxUsedInLimits * limit);
          if (key.used() > limit) coverage.inDebt += 1;
        });
      }),
      { numRuns: 300 },
    );

    const counts = JSON.stringify(coverage);
    assert.ok(coverage.withinEstimate > 200, counts);
    assert.ok(coverage.aboveEstimate > 200, counts);
    assert.ok(coverage.inDebt > 30, counts);
    if (predictsLowerCosts) assert.ok(coverage.tooLateToGiveBack > 50, counts);
  });
}

const HUGE_CHARGE = 1_000_000_000;

for (const { algorithm, models, maxUsedInLimits, longestWaitUs } of SUBJECTS) {
  test(`${algorithm}: a higher cost causes a debt, which ends; only a bucket has a floor`, async () => {
    await fc.assert(
      fc.property(models, fc.nat(12), (model, drawnUnits) => {
        const { limit } = numbersOf(model.limit);
        const key = createOpenKey(model.limit);
        const taken = Math.min(drawnUnits, limit);
        assert.ok(key.take(START_US, taken));
        key.charge(START_US, 1);
        assert.equal(key.used(START_US), taken + 1);

        const maxUsed = maxUsedInLimits * limit;
        key.charge(START_US, HUGE_CHARGE);
        assert.equal(key.used(START_US), Math.min(taken + 1 + HUGE_CHARGE, maxUsed));
        key.charge(START_US, HUGE_CHARGE);
        assert.equal(key.used(START_US), Math.min(taken + 1 + 2 * HUGE_CHARGE, maxUsed));
        assert.equal(key.take(START_US, 1), false);

        const waitUs = key.waitUs(START_US, limit);
        const longestUs = longestWaitUs(model.limit, key);
        assert.ok(waitUs > 0 && waitUs <= longestUs, `${waitUs} of ${longestUs}`);
        assert.ok(key.take(START_US + waitUs, limit), "the whole limit is free after the wait");
      }),
      { numRuns: 100 },
    );
  });
}
