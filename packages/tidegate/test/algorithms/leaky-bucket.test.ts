// The leaky bucket: tables of answers, then properties beside an oracle in exact integers. Requests leave in the order
// of arrival, any span lets out at most the largest cost and the rate, and at most `queue` units wait.

import assert from "node:assert/strict";
import { type Limit, leakyBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import {
  createBucketOracle,
  largeRuleArbitrary,
  type Rule,
  ruleArbitrary,
  type Scaled,
} from "../support/bucket-oracle.ts";
import { runSteps } from "../support/step-table.ts";
import { createTestKey } from "../support/test-key.ts";
import { type Burst, replay, START_US, trafficArbitrary } from "../support/traffic.ts";

const queue = leakyBucket({ queue: 2, rate: "1/s" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs, resetAfterMs and any delayMs.
runSteps(
  "leaky bucket: one goes, two wait, the next is denied",
  [queue],
  [
    [0, 1, true, 2, 0, 1_000],
    [0, 1, true, 1, 0, 2_000, 1_000],
    [0, 1, true, 0, 0, 3_000, 2_000],
    [0, 1, false, 0, 1_000, 3_000],
    [999, 1, false, 0, 1, 2_001],
    [1_000, 1, true, 0, 0, 3_000, 2_000],
    [3_500, 1, true, 1, 0, 1_500, 500],
    [10_000, 1, true, 2, 0, 1_000],
  ],
);

runSteps(
  "leaky bucket: units of one request leave together, and the next request waits for all of them",
  [queue],
  [
    [0, 2, true, 1, 0, 2_000],
    [0, 1, true, 0, 0, 3_000, 2_000],
    [1_000, 2, false, 1, 1_000, 2_000],
    [2_000, 2, true, 0, 0, 3_000, 1_000],
    [5_000, 3, true, 0, 0, 3_000],
    [5_000, 1, false, 0, 1_000, 3_000],
  ],
);

runSteps(
  "leaky bucket: a cost of 0 returns the wait for one unit, a cost above queue + 1 is never allowed",
  [queue],
  [
    [0, 0, true, 3, 0, 0],
    [0, 4, false, 3, null, 0],
    [0, 3, true, 0, 0, 3_000],
    [0, 0, true, 0, 0, 3_000, 3_000],
    [1_500, 0, true, 1, 0, 1_500, 1_500],
    [1_500, 1_000_000_000, false, 1, null, 1_500],
  ],
);

runSteps(
  "leaky bucket: without a queue a request is allowed at once or denied",
  [leakyBucket({ queue: 0, rate: "1/s" })],
  [
    [0, 1, true, 0, 0, 1_000],
    [0, 1, false, 0, 1_000, 1_000],
    [999, 1, false, 0, 1, 1],
    [1_000, 1, true, 0, 0, 1_000],
  ],
);

runSteps(
  "leaky bucket: three a second are spaced by exact thirds",
  [leakyBucket({ queue: 3, rate: "3/s" })],
  [
    [0, 1, true, 3, 0, 334],
    [0, 1, true, 2, 0, 667, 334],
    [0, 1, true, 1, 0, 1_000, 667],
    [0, 1, true, 0, 0, 1_334, 1_000],
    [333.333, 1, false, 0, 1, 1_001],
    [333.334, 1, true, 0, 0, 1_334, 1_000],
  ],
);

runSteps(
  "leaky bucket: a clock stepped back leaves a full queue at most",
  [queue],
  [
    [7_200_000, 1, true, 2, 0, 1_000],
    [7_199_500, 1, true, 0, 0, 2_500, 1_500],
    [0, 1, false, 0, 1_000, 3_000],
    [1_000, 1, true, 0, 0, 3_000, 2_000],
  ],
);

runSteps(
  "leaky bucket: a clock stepped forward leaves an empty queue, no more",
  [queue],
  [
    [0, 3, true, 0, 0, 3_000],
    [3_600_000, 3, true, 0, 0, 3_000],
    [3_600_000, 1, false, 0, 1_000, 3_000],
  ],
);

/** The capacity of the rule is the queue plus the unit that leaves. */
function queueOf({ capacity, units, periodMs }: Rule): Limit {
  return leakyBucket({ queue: capacity - 1, rate: `${units}/${periodMs}ms` });
}

interface Departure {
  readonly at: number;
  readonly cost: number;
  /** The exact departure. */
  readonly goes: Scaled;
  /** The departure according to the decision, in microseconds: up to 1 ms later. */
  readonly toldUs: number;
}

/** Runs a history, compares every decision with the oracle, and returns the allowed requests with a cost. */
function departuresOf(rule: Rule, traffic: readonly Burst[]) {
  const limit = queueOf(rule);
  const key = createTestKey([limit]);
  const oracle = createBucketOracle(rule);
  const departures: Departure[] = [];
  let deniedAsFull = 0;

  replay(traffic, limit, key.clock, (cost) => {
    const at = key.clock.now();
    const goes = oracle.take(at, cost);
    const decision = key.check(cost);
    assert.equal(decision.allowed, goes !== undefined);
    assert.equal(decision.remaining, oracle.remaining(at));
    assert.equal(decision.delayMs, goes === undefined ? 0 : oracle.msUntil(goes, at));

    if (!decision.allowed && decision.retryAfterMs !== null) deniedAsFull += 1;
    if (goes === undefined || cost === 0) return;
    departures.push({ at, cost, goes, toldUs: at + decision.delayMs * 1_000 });
  });
  return { departures, oracle, deniedAsFull };
}

for (const [name, rules] of [
  ["at every rate", ruleArbitrary],
  ["with the largest numbers that are accepted", largeRuleArbitrary],
] as const) {
  test(`leaky bucket: equal to exact integers, with delays, ${name}`, async () => {
    let waited = 0;
    let denied = 0;

    await fc.assert(
      fc.property(rules, trafficArbitrary, (rule, traffic) => {
        const { departures, deniedAsFull } = departuresOf(rule, traffic);
        waited += departures.filter(({ at, toldUs }) => toldUs > at).length;
        denied += deniedAsFull;
      }),
      { numRuns: sized(600, 150) },
    );

    assert.ok(waited > sized(600), `${waited} had to wait`);
    assert.ok(denied > sized(600), `${denied} found it full`);
  });
}

test("leaky bucket: requests leave in order; any span passes the largest cost and the rate, within 1 ms", async () => {
  let spans = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const { departures, oracle } = departuresOf(rule, traffic);
      const { perUs, period } = oracle;
      for (let from = 0; from < departures.length; from += 1) {
        let sum = 0n;
        let largest = 0n;
        const first = departures[from]!;
        for (let to = from; to < departures.length; to += 1) {
          const { goes, cost, toldUs } = departures[to]!;
          assert.ok(goes >= first.goes, "never before one that was allowed earlier");
          assert.ok(toldUs > first.toldUs - 1_000, "nor told to by a whole millisecond");

          sum += BigInt(cost);
          if (BigInt(cost) > largest) largest = BigInt(cost);

          // Beyond the largest cost, each unit needs one period, both in exact time and in the reported delays.
          const neededSpan = (sum - largest) * period;
          const toldSpan = BigInt(toldUs - first.toldUs + 1_000) * perUs;
          assert.ok(neededSpan <= goes - first.goes);
          assert.ok(neededSpan <= toldSpan);
          if (to > from) spans += 1;
        }
      }
    }),
    { numRuns: 200 },
  );

  assert.ok(spans > 2_000, `${spans} spans held more than one`);
});

test("leaky bucket: at most `queue` units wait, and a cost of 1 is denied only if that many do", async () => {
  let filled = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const limit = queueOf(rule);
      const withCostsOfOne = traffic.map((burst) => ({ ...burst, share: 0, cost: 1 }));
      for (const history of [traffic, withCostsOfOne]) {
        const key = createTestKey([limit]);
        const oracle = createBucketOracle(rule);
        let waiting: { cost: number; goes: Scaled }[] = [];
        replay(history, limit, key.clock, (cost) => {
          const now = key.clock.now();
          const goes = oracle.take(now, cost);
          const { allowed } = key.check(cost);
          if (allowed && cost > 0) waiting.push({ cost, goes: goes! });

          waiting = waiting.filter((request) => request.goes > BigInt(now) * oracle.perUs);
          const units = waiting.reduce((sum, request) => sum + request.cost, 0);
          assert.ok(units <= rule.capacity - 1, `${units} wait`);

          if (history === withCostsOfOne && goes === undefined) {
            assert.equal(units, rule.capacity - 1, "denied while there was room");
            filled += 1;
          }
        });
      }
    }),
    { numRuns: sized(300, 75) },
  );

  assert.ok(filled > sized(200), `${filled} were denied because the queue was full`);
});

test("leaky bucket: one leaves at once and `queue` wait, at exactly the rate; a big cost leaves whole", async () => {
  await fc.assert(
    fc.property(ruleArbitrary, fc.integer({ min: 1, max: 200 }), (rule, max) => {
      const capacity = Math.min(rule.capacity, max);
      const burst = { windows: 0, units: 0, aligned: false, us: 0, share: 0, cost: 1 };

      const overfull = departuresOf({ ...rule, capacity }, [{ ...burst, times: capacity + 1 }]);
      assert.equal(overfull.departures.length, capacity);
      assert.equal(overfull.deniedAsFull, 1);
      const { perUs, period } = overfull.oracle;
      for (const [index, { goes }] of overfull.departures.entries()) {
        assert.equal(goes, BigInt(START_US) * perUs + BigInt(index) * period);
      }
      if (capacity === 1) return;

      // A request for all the rest leaves as a whole, one period after a single unit.
      const rest = { ...burst, cost: capacity - 1, times: 1 };
      const pair = departuresOf({ ...rule, capacity }, [{ ...burst, times: 1 }, rest]);
      const [first, second] = pair.departures;
      assert.equal(second!.goes - first!.goes, period);
    }),
    { numRuns: 200 },
  );
});
