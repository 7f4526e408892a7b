// A leaky bucket lets units leave at a steady rate. It allows a request with a `delayMs` until its turn, and denies it
// if more than `queue` units would wait.
//
// In the tables a row is one check of the same key, and the clock jumps to its time, also backwards. `resetAfterMs` is
// the time until the key is as unused, and a `retryAfterMs` of null means that no wait helps. The properties compare
// random bursts of requests with an "oracle": a bucket in exact integers. Its instants are scaled so that a microsecond
// is `perUs`, and a unit takes `period` to leave.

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

const queueOfTwo = leakyBucket({ queue: 2, rate: "1/s" });

// Columns: time in ms, cost, then the expected allowed, remaining, retryAfterMs, resetAfterMs and any delayMs.
runSteps(
  "leaky bucket: one goes, two wait, the next is denied",
  [queueOfTwo],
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
  [queueOfTwo],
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
  [queueOfTwo],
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
  [queueOfTwo],
  [
    [7_200_000, 1, true, 2, 0, 1_000],
    [7_199_500, 1, true, 0, 0, 2_500, 1_500],
    [0, 1, false, 0, 1_000, 3_000],
    [1_000, 1, true, 0, 0, 3_000, 2_000],
  ],
);

runSteps(
  "leaky bucket: a clock stepped forward leaves an empty queue, no more",
  [queueOfTwo],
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
  readonly leavesAt: Scaled;
  /** The departure according to the decision, in microseconds: up to 1 ms later. */
  readonly reportedUs: number;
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
    const leavesAt = oracle.take(at, cost);
    const decision = key.check(cost);
    assert.equal(decision.allowed, leavesAt !== undefined);
    assert.equal(decision.remaining, oracle.remaining(at));
    assert.equal(decision.delayMs, leavesAt === undefined ? 0 : oracle.msUntil(leavesAt, at));

    if (!decision.allowed && decision.retryAfterMs !== null) deniedAsFull += 1;
    if (leavesAt === undefined || cost === 0) return;
    departures.push({ at, cost, leavesAt, reportedUs: at + decision.delayMs * 1_000 });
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
        waited += departures.filter(({ at, reportedUs }) => reportedUs > at).length;
        denied += deniedAsFull;
      }),
      { numRuns: sized(600, 150) },
    );

    assert.ok(waited > sized(600), `${waited} had to wait`);
    assert.ok(denied > sized(600), `${denied} found it full`);
  });
}

/** Checks the order and the rate between any two departures. Returns the number of spans with more than one. */
function assertSpansKeepRate(
  departures: readonly Departure[],
  { perUs, period }: ReturnType<typeof createBucketOracle>,
): number {
  let spans = 0;
  for (let from = 0; from < departures.length; from += 1) {
    let sum = 0n;
    let largest = 0n;
    const first = departures[from]!;
    for (let to = from; to < departures.length; to += 1) {
      const { leavesAt, cost, reportedUs } = departures[to]!;
      assert.ok(leavesAt >= first.leavesAt, "never before one that was allowed earlier");
      assert.ok(reportedUs > first.reportedUs - 1_000, "nor told to by a whole millisecond");

      sum += BigInt(cost);
      if (BigInt(cost) > largest) largest = BigInt(cost);

      // Beyond the largest cost, each unit needs one period, both in exact time and in the reported delays.
      const neededSpan = (sum - largest) * period;
      const reportedSpan = BigInt(reportedUs - first.reportedUs + 1_000) * perUs;
      assert.ok(neededSpan <= leavesAt - first.leavesAt);
      assert.ok(neededSpan <= reportedSpan);
      if (to > from) spans += 1;
    }
  }
  return spans;
}

test("leaky bucket: requests leave in order; any span passes the largest cost and the rate, within 1 ms", async () => {
  let spans = 0;

  await fc.assert(
    fc.property(ruleArbitrary, trafficArbitrary, (rule, traffic) => {
      const { departures, oracle } = departuresOf(rule, traffic);
      spans += assertSpansKeepRate(departures, oracle);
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
        let waiting: { cost: number; leavesAt: Scaled }[] = [];
        replay(history, limit, key.clock, (cost) => {
          const now = key.clock.now();
          const leavesAt = oracle.take(now, cost);
          const { allowed } = key.check(cost);
          if (allowed && cost > 0) waiting.push({ cost, leavesAt: leavesAt! });

          waiting = waiting.filter((request) => request.leavesAt > BigInt(now) * oracle.perUs);
          const units = waiting.reduce((sum, request) => sum + request.cost, 0);
          assert.ok(units <= rule.capacity - 1, `${units} wait`);

          if (history === withCostsOfOne && leavesAt === undefined) {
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
      // Requests of one unit, without a pause before them.
      const burst = { windows: 0, units: 0, aligned: false, us: 0, share: 0, cost: 1 };

      const overfull = departuresOf({ ...rule, capacity }, [{ ...burst, times: capacity + 1 }]);
      assert.equal(overfull.departures.length, capacity);
      assert.equal(overfull.deniedAsFull, 1);
      const { perUs, period } = overfull.oracle;
      for (const [index, { leavesAt }] of overfull.departures.entries()) {
        assert.equal(leavesAt, BigInt(START_US) * perUs + BigInt(index) * period);
      }
      if (capacity === 1) return;

      // A request for all the rest leaves as a whole, one period after a single unit.
      const rest = { ...burst, cost: capacity - 1, times: 1 };
      const singleThenRest = departuresOf({ ...rule, capacity }, [{ ...burst, times: 1 }, rest]);
      const [first, second] = singleThenRest.departures;
      assert.equal(second!.leavesAt - first!.leavesAt, period);
    }),
    { numRuns: 200 },
  );
});
