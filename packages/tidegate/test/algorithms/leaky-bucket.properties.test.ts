// A leaky bucket lets units leave at a steady rate. It allows a request with a `delayMs` until its turn, and denies it
// if more than `queue` units would wait.
//
// These properties compare random bursts of requests with an "oracle": a bucket in exact integers. To avoid fractions,
// the oracle counts time in ticks, of the type `Scaled`. A microsecond has `perUs` ticks, and a unit takes `period`
// ticks to leave.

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
import { createTestKey } from "../support/test-key.ts";
import { type Burst, replay, START_US, trafficArbitrary } from "../support/traffic.ts";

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
      assert.ok(
        reportedUs > first.reportedUs - 1_000,
        "a reported delay is rounded up by less than 1 ms",
      );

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

test("leaky bucket: requests leave in order, and no faster than the rate, apart from the largest one", async () => {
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

/** Requests of one cost, all at START_US. */
function atOnce({ times, cost }: { times: number; cost: number }): Burst {
  const noPause = { windows: 0, units: 0, aligned: false, us: 0 };
  return { ...noPause, share: 0, cost, times };
}

/** Runs `verify` on random rules whose capacity is small enough to fill with single requests. */
async function forSmallRules(verify: (rule: Rule) => void): Promise<void> {
  await fc.assert(
    fc.property(ruleArbitrary, fc.integer({ min: 1, max: 200 }), (rule, maxCapacity) => {
      verify({ ...rule, capacity: Math.min(rule.capacity, maxCapacity) });
    }),
    { numRuns: 200 },
  );
}

test("leaky bucket: one unit leaves at once, and `queue` more follow at exactly the rate", async () => {
  await forSmallRules((rule) => {
    const oneTooMany = atOnce({ times: rule.capacity + 1, cost: 1 });

    const { departures, deniedAsFull, oracle } = departuresOf(rule, [oneTooMany]);

    assert.equal(departures.length, rule.capacity);
    assert.equal(deniedAsFull, 1);
    const startTicks = BigInt(START_US) * oracle.perUs;
    for (const [index, { leavesAt }] of departures.entries()) {
      assert.equal(leavesAt, startTicks + BigInt(index) * oracle.period);
    }
  });
});

test("leaky bucket: a request that fills the queue leaves as a whole, one period after a single unit", async () => {
  await forSmallRules((rule) => {
    const queue = rule.capacity - 1;
    if (queue === 0) return;
    const traffic = [atOnce({ times: 1, cost: 1 }), atOnce({ times: 1, cost: queue })];

    const { departures, oracle } = departuresOf(rule, traffic);

    const [single, large] = departures;
    assert.equal(large!.leavesAt - single!.leavesAt, oracle.period);
  });
});
