// With `onStoreFailure: "share"`, each node applies the limit divided by the number of nodes while the store is down.
// For every limit and load, all nodes together then allow at most the limit, plus one unit for each node. Units that
// the store has allowed come on top.

import assert from "node:assert/strict";
import { fixedWindow, type Limit } from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { FailureAnswers } from "../../../../src/coordination/central/fallback/failure-answers.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { ALGORITHMS, limitArbitraries } from "../../../support/any-limit.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { settled } from "../../../support/manual-timer.ts";
import { numbersOf } from "../../../support/numbers-of.ts";
import {
  type Burst,
  costOf,
  instantOf,
  START_US,
  trafficArbitrary,
} from "../../../support/traffic.ts";
import { createGuardedLimiter, type GuardedLimiter } from "../guarded-limiter.ts";

/** Returns the most units that a limit may allow between two instants, both included. */
function maxUnitsBetween(limit: Limit, units: number, fromUs: number, toUs: number): number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket": {
      const rate = numbersOf(limit);
      const refilled = Math.floor(((toUs - fromUs) * rate.units) / rate.periodUs);
      return units + refilled + 1;
    }
    case "calendar-window": {
      let windows = 1;
      for (let at = fromUs; ; windows += 1) {
        // The end of the period that contains this instant.
        at = numbersOf(limit).calendar.boundariesAround(at)[2]!;
        if (at > toUs) return units * windows;
      }
    }
    case "fixed-window":
    case "sliding-window": {
      const windowOf = (us: number) => Math.floor(us / numbersOf(limit).windowUs);
      return units * (windowOf(toUs) - windowOf(fromUs) + 1);
    }
    default:
      return units * (Math.floor((toUs - fromUs) / numbersOf(limit).windowUs) + 1);
  }
}

/** Sends a history to the nodes in turn, from the one after `firstTurn`. Returns the units that all of them allowed. */
function sendToNodesInTurn(
  limit: Limit,
  nodes: number,
  traffic: readonly Burst[],
  firstTurn: number,
) {
  const clock = createManualClock(START_US);
  const policy = createPolicy("api", { limits: [limit], onStoreFailure: "share" });
  const answers = Array.from({ length: nodes }, () => {
    return new FailureAnswers(new InMemory({ clock }), clock, () => nodes);
  });

  let allowed = 0;
  let turn = firstTurn;
  const ask = (cost: number) => {
    turn += 1;
    const node = answers[turn % nodes]!;
    const parts = [{ policy, key: "k", cost }];
    const permit = policy.hasPermits ? { permit: `p${turn}` } : {};
    if (node.take({ kind: "take", parts, ...permit }, 0).done) allowed += cost;
  };

  for (const burst of traffic) {
    clock.setUs(instantOf(burst, limit, clock.now()));
    const cost = costOf(burst, limit);
    // Each node gets the full cost of a burst, and also its whole share in single units.
    // Costs above a share have a bound of their own, in failure-answers.large-costs.slow.test.ts.
    const costPerNode = Math.min(
      Math.ceil(cost / nodes),
      Math.max(Math.floor(policy.maxCost / nodes), 1),
    );
    for (let time = 0; time < burst.times * nodes; time += 1) ask(costPerNode);

    // The number of single units is bounded, to keep the test quick.
    for (let time = 0; time < Math.min(numbersOf(limit).limit, 12) + nodes; time += 1) ask(1);
  }
  return { allowed, endUs: clock.now() };
}

for (const name of ALGORITHMS) {
  test(`${name}: 1 to 10 nodes together keep the limit, or one unit for each node`, async () => {
    const arbitrary = fc.tuple(
      limitArbitraries(false)[name],
      fc.integer({ min: 1, max: 10 }),
      trafficArbitrary,
      fc.nat({ max: 9 }),
    );
    await fc.assert(
      fc.property(arbitrary, ([limit, nodes, traffic, firstTurn]) => {
        const { allowed, endUs } = sendToNodesInTurn(limit, nodes, traffic.slice(0, 8), firstTurn);
        // In each window or refill. If there are more nodes than units, each node has one.
        const units = Math.max(numbersOf(limit).limit, nodes);
        const bound = maxUnitsBetween(limit, units, START_US, endUs) + nodes;
        assert.ok(allowed <= bound, `${allowed} of ${bound}`);
      }),
      { numRuns: sized(60, 15) },
    );
  });
}

test("limiters use the last count of nodes that the store returned, exactly", async () => {
  for (let nodes = 1; nodes <= 10; nodes += 1) {
    const policies = {
      api: { limits: [fixedWindow({ limit: 23, window: "1h" })], onStoreFailure: "share" },
    } as const;
    let allowedByAll = 0;
    for (let node = 0; node < nodes; node += 1) {
      const guarded = createGuardedLimiter(policies, { nodes });
      await settled();
      await guarded.goDown("api", "other");
      for (let time = 0; time < 30; time += 1) {
        const { allowed, source } = await guarded.limiter.check({ policy: "api", key: "k" });
        assert.equal(source, "fallback");
        if (allowed) allowedByAll += 1;
      }
    }
    assert.equal(allowedByAll, Math.floor(23 / nodes) * nodes, `${nodes} nodes`);
  }
});

test("a node that started during the outage has the expected share", async () => {
  const guarded = createGuardedLimiter(
    { api: { limits: [fixedWindow({ limit: 23, window: "1h" })], onStoreFailure: "share" } },
    { expectedNodes: 4, mode: "down" },
  );
  await settled();

  const decision = await guarded.limiter.check({ policy: "api", key: "k" });

  // 23 / 4 nodes, rounded down.
  assert.partialDeepStrictEqual(decision, { limit: 5, remaining: 4 });
});

/**
 * The rows of docs/failures.md. In each step, the store reports a number of nodes, and some are then cut off.
 * `timesLimit` is what a key gets in all: 1 from the store, and 1 / `reported` from each node that is cut off.
 */
const OUTAGES = [
  { name: "one of two nodes", nodes: 2, steps: [{ reported: 2, cut: 1 }], timesLimit: 1.5 },
  { name: "two of three nodes", nodes: 3, steps: [{ reported: 3, cut: 2 }], timesLimit: 1 + 2 / 3 },
  { name: "all nodes", nodes: 3, steps: [{ reported: 3, cut: 3 }], timesLimit: 2 },
  {
    name: "one node after another",
    nodes: 3,
    steps: [
      { reported: 3, cut: 1 },
      { reported: 2, cut: 1 },
      { reported: 1, cut: 1 },
    ],
    timesLimit: 1 + 1 / 3 + 1 / 2 + 1,
  },
] as const;

const LIMIT = 60;

/** Lets the limiters check against one set of counts. The store of each only decides whether its call fails. */
function shareCounts(limiters: readonly GuardedLimiter[]): void {
  const counts = new InMemory({ clock: createManualClock() });
  for (const { store } of limiters) {
    store.check = async (part) => {
      await store.peek(part);
      return counts.check(part);
    };
  }
}

for (const { name, nodes, steps, timesLimit } of OUTAGES) {
  test(`trap 52: a key gets the limit and one share for each node that is cut off: ${name}`, async () => {
    const limits = [fixedWindow({ limit: LIMIT, window: "1h" })];
    const policies = { api: { limits, onStoreFailure: "share" } } as const;
    const limiters = Array.from({ length: nodes }, () => createGuardedLimiter(policies, { nodes }));
    shareCounts(limiters);

    // Exactly the limit: a node would remember a denial of the store.
    const request = { policy: "api", key: "k" };
    for (let time = 0; time < LIMIT; time += 1) await limiters[0]!.limiter.check(request);

    const connected = [...limiters];
    for (const { reported, cut } of steps) {
      for (const guarded of connected) {
        guarded.store.nodes = reported;

        // A node accepts a lower count only after several seconds.
        for (let second = 0; second < 10; second += 1) await guarded.timer.advanceMs(1_000);
      }
      for (const guarded of connected.splice(0, cut)) await guarded.goDown("api", "other");
    }

    let allowed = LIMIT;
    for (let time = 0; time < 70 * nodes; time += 1) {
      const decision = await limiters[time % nodes]!.limiter.check(request);
      if (decision.allowed) allowed += 1;
    }

    assert.equal(allowed, Math.round(LIMIT * timesLimit));
  });
}
