// With `onStoreFailure: "share"`, each node applies the limit divided by the number of nodes while the store is down.
// For every algorithm and random load, all nodes together then allow at most the limit, plus one unit for each node.

import assert from "node:assert/strict";
import type { Limit } from "tidegate";
import { InMemory } from "tidegate/internal";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { FailureAnswers } from "../../../../src/coordination/central/fallback/failure-answers.ts";
import { createPolicy } from "../../../../src/policy/policy.ts";
import { ALGORITHMS, limitArbitraries } from "../../../support/any-limit.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { numbersOf } from "../../../support/numbers-of.ts";
import {
  type Burst,
  costOf,
  instantOf,
  START_US,
  trafficArbitrary,
} from "../../../support/traffic.ts";

// These keep the test quick.
const MAX_BURSTS = 8;
const MAX_SINGLE_UNITS = 12;

/** Returns the most units that one limit of this kind, with a size of `units`, allows from START_US to `toUs`. */
function maxUnitsUntil(toUs: number, { limit, units }: { limit: Limit; units: number }): number {
  const fromUs = START_US;
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket": {
      const rate = numbersOf(limit);
      const refilled = Math.floor(((toUs - fromUs) * rate.units) / rate.periodUs);
      const begunUnit = 1;
      return units + refilled + begunUnit;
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
  traffic: readonly Burst[],
  { limit, nodes, firstTurn }: { limit: Limit; nodes: number; firstTurn: number },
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

  // Costs above a share have a bound of their own, in failure-answers.large-costs.slow.test.ts.
  const share = Math.max(Math.floor(policy.maxCost / nodes), 1);
  const singleUnits = Math.min(numbersOf(limit).limit, MAX_SINGLE_UNITS) + nodes;

  // The nodes divide each request among them. Then single units try for whatever is left.
  for (const burst of traffic) {
    clock.setUs(instantOf(burst, limit, clock.now()));
    const costPerNode = Math.min(Math.ceil(costOf(burst, limit) / nodes), share);
    for (let time = 0; time < burst.times * nodes; time += 1) ask(costPerNode);
    for (let time = 0; time < singleUnits; time += 1) ask(1);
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
        const bursts = traffic.slice(0, MAX_BURSTS);
        const { allowed, endUs } = sendToNodesInTurn(bursts, { limit, nodes, firstTurn });

        // A share is at least one unit, so with more nodes than units the shares add up to more than the limit.
        const sumOfShares = Math.max(numbersOf(limit).limit, nodes);
        const bound = maxUnitsUntil(endUs, { limit, units: sumOfShares }) + nodes;
        assert.ok(allowed <= bound, `${allowed} of ${bound}`);
      }),
      { numRuns: sized(60, 15) },
    );
  });
}
