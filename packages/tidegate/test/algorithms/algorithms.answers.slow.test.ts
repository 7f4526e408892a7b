// Every decision of every algorithm, and of policies that mix them: `remaining` is the largest cost that is allowed,
// `retryAfterMs` and `resetAfterMs` are exact, and a peek returns the answer of the check after it.
//
// The properties replay random "traffic": bursts of requests whose pauses and costs are scaled to the limit. Each ends
// by asserting that it met the interesting cases often enough. A peek with a cost of 0 reads the state of a key. An
// "open key" runs an algorithm without a store, and shows its state and its waits in microseconds.

import assert from "node:assert/strict";
import { type AlgorithmName, type Decision, fixedWindow, type Limit, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { nameTwins } from "tidegate-test-support/name-twins";
import { test } from "vitest";
import { ALGORITHMS, checkedLimit, hardLimit, limitArbitraries } from "../support/any-limit.ts";
import { numbersOf } from "../support/numbers-of.ts";
import { runSteps } from "../support/step-table.ts";
import { createOpenKey, createTestKey, type TestKey } from "../support/test-key.ts";
import {
  type Burst,
  costOf,
  instantOf,
  replay,
  START_US,
  trafficArbitrary,
} from "../support/traffic.ts";

/** Random limits of one algorithm that deny, unlike soft ones. */
const hardLimitOf = (algorithm: AlgorithmName) => limitArbitraries(false)[algorithm];

/** Policies of two to four limits. Limits that would have the same default name get distinct ones. */
const mixesOf = (limit: fc.Arbitrary<Limit>) =>
  fc.array(limit, { minLength: 2, maxLength: 4 }).map(nameTwins);

/** Limits of a policy: each algorithm alone, then mixes. */
const POLICIES: { name: string; limitsArbitrary: fc.Arbitrary<Limit[]>; numRuns: number }[] = [
  ...ALGORITHMS.map((algorithm) => ({
    name: algorithm,
    limitsArbitrary: hardLimitOf(algorithm).map((limit) => [limit]),
    numRuns: 150,
  })),
  {
    name: "any mixed",
    limitsArbitrary: mixesOf(hardLimit),
    numRuns: 400,
  },
];

/** Like `replay`, but without the requests of cost 0, since a permit costs at least one unit. */
function replayPositiveCosts(
  traffic: readonly Burst[],
  limit: Limit,
  key: TestKey,
  ask: (cost: number) => void,
): void {
  replay(traffic, limit, key.clock, (cost) => {
    if (cost > 0) ask(cost);
  });
}

/** Checks a cost. If it is denied for now, waits as told and checks it again. Returns what has happened. */
function verifyRetry(key: TestKey, cost: number, smallestLimit: number) {
  const { allowed, retryAfterMs } = key.check(cost);
  assert.equal(retryAfterMs === 0, allowed);
  assert.equal(retryAfterMs === null, cost > smallestLimit);
  if (allowed) return "allowed";
  if (retryAfterMs === null) return "impossible";

  key.clock.advanceMs(retryAfterMs - 1);
  assert.equal(key.peek(cost).allowed, false, "1 ms before");
  key.clock.advanceMs(1);
  assert.equal(key.check(cost).allowed, true, "at retryAfterMs");
  return "waited";
}

/** Peeks twice and then checks, and asserts that the three agree. Returns what has happened. */
function verifyPeek(key: TestKey, cost: number) {
  const peeked = key.peek(cost);
  assert.deepEqual(key.peek(cost), peeked);

  const checked = key.check(cost);
  if (!peeked.allowed) {
    assert.deepEqual(checked, peeked);
    return "denied";
  }

  assert.equal(checked.allowed, true);
  assert.equal(checked.delayMs, peeked.delayMs);
  assert.deepEqual(
    { ...key.peek(0), delayMs: checked.delayMs },
    checked,
    "the state after the check",
  );
  return "allowed";
}

for (const { name, limitsArbitrary, numRuns } of POLICIES) {
  test(`${name}: allowed exactly at retryAfterMs, denied one millisecond before`, async () => {
    const coverage = { allowed: 0, waited: 0, impossible: 0 };
    await fc.assert(
      fc.property(limitsArbitrary, trafficArbitrary, (limits, traffic) => {
        const key = createTestKey(limits);
        const smallestLimit = Math.min(...limits.map(numbersOf).map(({ limit }) => limit));
        replay(traffic, limits[0]!, key.clock, (cost) => {
          const outcome = verifyRetry(key, cost, smallestLimit);
          coverage[outcome] += 1;
        });
      }),
      { numRuns },
    );

    assert.ok(
      coverage.waited > numRuns && coverage.impossible > numRuns / 4,
      JSON.stringify(coverage),
    );
  });

  test(`${name}: a peek returns the same decision as a check, and takes nothing`, async () => {
    const coverage = { allowed: 0, denied: 0 };
    await fc.assert(
      fc.property(limitsArbitrary, trafficArbitrary, (limits, traffic) => {
        const key = createTestKey(limits);
        replayPositiveCosts(traffic, limits[0]!, key, (cost) => {
          const outcome = verifyPeek(key, cost);
          coverage[outcome] += 1;
        });
      }),
      { numRuns: numRuns / 2 },
    );

    assert.ok(coverage.allowed > numRuns && coverage.denied > numRuns, JSON.stringify(coverage));
  });
}

/** Runs a history on an open key, and waits out each denial. Returns the number of those waits. */
function verifyWaitsUs(limit: Limit, traffic: readonly Burst[]): number {
  const key = createOpenKey(limit);
  let now = START_US;
  let waits = 0;
  for (const [index, burst] of traffic.entries()) {
    now = instantOf(burst, limit, now);
    const cost = costOf(burst, limit);
    for (let time = 0; time < burst.times; time += 1) {
      if (key.take(now, cost, `p${index}.${time}`)) continue;
      const waitUs = key.waitUs(now, cost);
      if (waitUs === Number.POSITIVE_INFINITY) break;

      assert.notEqual(key.waitUs(now + waitUs - 1, cost), 0, "a microsecond before");
      now += waitUs;
      assert.equal(key.waitUs(now, cost), 0);
      waits += 1;
    }
  }
  return waits;
}

for (const algorithm of ALGORITHMS) {
  test(`${algorithm}: allows exactly the costs up to the remaining units of a peek`, async () => {
    const coverage = { allowed: 0, denied: 0 };
    await fc.assert(
      fc.property(hardLimitOf(algorithm), trafficArbitrary, (limit, traffic) => {
        const key = createTestKey([limit]);
        replayPositiveCosts(traffic, limit, key, (cost) => {
          const { remaining } = key.peek(0);
          const decision = key.check(cost);
          assert.equal(decision.allowed, cost <= remaining);
          assert.equal(decision.remaining, decision.allowed ? remaining - cost : remaining);
          coverage[decision.allowed ? "allowed" : "denied"] += 1;
        });
      }),
      { numRuns: 150 },
    );

    assert.ok(coverage.allowed > 300 && coverage.denied > 300, JSON.stringify(coverage));
  });

  test(`${algorithm}: waits are exact to the microsecond`, async () => {
    let waited = 0;
    await fc.assert(
      fc.property(hardLimitOf(algorithm), trafficArbitrary, (limit, traffic) => {
        waited += verifyWaitsUs(limit, traffic);
      }),
      { numRuns: 150 },
    );

    assert.ok(waited > 150, `${waited} denials were waited for`);
  });

  test(`${algorithm}: a key equals a new one exactly at resetAfterMs, and lacks a unit 1 ms before`, async () => {
    let usedKeys = 0;
    let allowedAfterReset = 0;
    const historiesArbitrary = fc.tuple(trafficArbitrary, trafficArbitrary);
    await fc.assert(
      fc.property(hardLimitOf(algorithm), historiesArbitrary, (limit, [before, later]) => {
        const key = createTestKey([limit]);
        replayPositiveCosts(before, limit, key, (cost) => key.check(cost));

        const { resetAfterMs, remaining } = key.peek(0);
        assert.equal(resetAfterMs === 0, remaining === numbersOf(limit).limit);
        if (resetAfterMs === 0) return;
        usedKeys += 1;

        key.clock.advanceMs(resetAfterMs - 1);
        assert.ok(key.peek(0).remaining < numbersOf(limit).limit, "1 ms before");
        key.clock.advanceMs(1);
        const fresh = key.sibling("fresh");
        assert.deepEqual(withoutKey(key.peek(0)), withoutKey(fresh.peek(0)));
        allowedAfterReset += assertSameAnswers(limit, later, key, fresh);
      }),
      { numRuns: 100 },
    );

    assert.ok(usedKeys > 70, `${usedKeys} keys were used`);
    assert.ok(allowedAfterReset > 70, `${allowedAfterReset} were allowed afterwards`);
  });
}

/** Blanks the key, so that the decisions of two keys can be compared. */
function withoutKey(decision: Decision): Decision {
  return { ...decision, key: "" };
}

/** Checks that two keys return the same decisions for a history. Returns the number of allowed requests. */
function assertSameAnswers(
  limit: Limit,
  traffic: readonly Burst[],
  key: TestKey,
  freshKey: TestKey,
): number {
  let allowed = 0;
  replayPositiveCosts(traffic, limit, key, (cost) => {
    const answer = withoutKey(key.check(cost));
    assert.deepEqual(withoutKey(freshKey.check(cost)), answer);
    if (answer.allowed) allowed += 1;
  });
  return allowed;
}

test("mixed: after the longest reset of all limits, a key decides like an unused one", async () => {
  let allowed = 0;
  const mixesWithoutPermits = mixesOf(checkedLimit);
  const historiesArbitrary = fc.tuple(trafficArbitrary, trafficArbitrary);
  await fc.assert(
    fc.property(mixesWithoutPermits, historiesArbitrary, (limits, [before, later]) => {
      const key = createTestKey(limits);
      // All limits take the same units, so each limit alone gives its own reset time.
      const singleLimitKeys = limits.map((limit) => createOpenKey(limit));
      replay(before, limits[0]!, key.clock, (cost) => {
        if (!key.check(cost).allowed) return;
        for (const single of singleLimitKeys) assert.ok(single.take(key.clock.now(), cost));
      });

      const now = key.clock.now();
      key.clock.setUs(now + Math.max(...singleLimitKeys.map((single) => single.resetUs(now))));
      allowed += assertSameAnswers(limits[0]!, later, key, key.sibling("fresh"));
    }),
    { numRuns: 200 },
  );

  assert.ok(allowed > 500, `${allowed} were allowed afterwards`);
});

runSteps(
  "two limits: all or nothing, and the decision names the limit that denied",
  [tokenBucket({ capacity: 3, refill: "1/s" }), fixedWindow({ limit: 4, window: "1m" })],
  [
    // atMs, cost, allowed, remaining, retryAfterMs, resetAfterMs
    [0, 3, true, 0, 0, 3_000],
    [0, 1, false, 0, 1_000, 3_000],
    // The bucket is full again, but the window has only one unit left.
    [3_000, 2, false, 1, 57_000, 57_000],
    [3_000, 1, true, 0, 0, 57_000],
    [4_000, 1, false, 0, 56_000, 56_000],
    // No wait helps a cost above the capacity of the bucket.
    [4_000, 4, false, 3, null, 0],
    [60_000, 3, true, 0, 0, 3_000],
  ],
);
