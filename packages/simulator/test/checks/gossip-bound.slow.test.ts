// The bound of gossip, as docs/measurements/bounds.md states it. A node decides before it has the latest counts of its
// peers, and their age is its "lag". So its "side", the node and the peers that it reaches, may exceed the limit by
// what those peers allowed within the lag. The first tests give made-up requests to the check, under limits of 30 a
// second. The later ones simulate real gossip, which must keep the bound.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { type Scenario, simulate, validateScenario } from "tidegate-simulator";
import { test } from "vitest";
import { GossipBound } from "../../src/checks/gossip-bound.ts";
import type { SimulatedNode } from "../../src/world/simulated-node.ts";

const WINDOW = fixedWindow({ limit: 30, window: "1s" });
const BUCKET = tokenBucket({ capacity: 30, refill: "30/s" });
const SLIDING = slidingWindow({ limit: 30, window: "1s" });

function scenarioOf(
  limit: Limit,
  count: number,
  traffic: Scenario["traffic"],
  options = {},
): Scenario {
  const configurations = {
    gossip: { limits: [limit], coordination: "gossip" as const, ...options },
  };
  return { name: "gossip", duration: "2s", nodes: { count }, traffic, configurations };
}

/** A request that a node has allowed, and what the node knew at that time. */
interface Step {
  readonly node: string;
  readonly atMs: number;
  readonly cost: number;
  /** The state of all its peers. */
  readonly state?: string;
  /** How far its clock is ahead. */
  readonly skewMs?: number;
  /** When the peers became reachable. */
  readonly reachedMs?: number;
}

/** Returns the units beyond the bound. The lag is 200 ms: 90 ms as the nodes report it, and about one round. */
function excess(limit: Limit, steps: readonly Step[], credit = {}): number {
  const result = validateScenario(scenarioOf(limit, 2, [{ rate: 1, keys: ["k"] }], credit));
  assert.ok("checked" in result);
  const configuration = result.checked.configurations[0]!;
  const bound = new GossipBound({ scenario: result.checked, configuration, startUs: 0 });

  const requests = steps.map(
    ({ node, atMs, cost, state = "reachable", skewMs = 0, reachedMs = -1_000 }) => {
      const others = ["a", "b", "c"].filter((name) => name !== node);
      const peers = others.map((instance) => ({
        instance,
        state,
        lagMs: 90,
        sinceMs: atMs - reachedMs,
      }));
      const fake = {
        clockUs: 1_000 * (atMs + skewMs),
        gossip: () => ({ instance: node, region: "", peers }),
      };
      const origin = bound.recordOrigin(fake as unknown as SimulatedNode, 1_000 * atMs);
      return { atUs: 1_000 * atMs, trueUs: 1_000 * atMs, cost, origin };
    },
  );

  return Math.round(
    bound.findExcess(configuration.limits[0]!, requests, configuration.policy).units,
  );
}

type Circumstances = Omit<Step, "node" | "cost">;
const allowedBy =
  (node: string) =>
  (cost: number, circumstances: Circumstances): Step => ({ node, cost, ...circumstances });
const onA = allowedBy("a");
const onB = allowedBy("b");
const onC = allowedBy("c");

// A bucket refills 15 units in 500 ms, and 6 in one lag. A last `+ 1` is the unit beyond the bound.
for (const { name, limit, steps, units } of [
  {
    name: "one node has the limit",
    limit: BUCKET,
    steps: [onA(30, { atMs: 0 }), onA(1, { atMs: 0 })],
    units: 1,
  },
  {
    name: "units within the lag are allowed",
    limit: WINDOW,
    steps: [onA(30, { atMs: 0 }), onB(30, { atMs: 199 })],
    units: 0,
  },
  {
    name: "older units are not",
    limit: WINDOW,
    steps: [onA(30, { atMs: 0 }), onB(1, { atMs: 201 })],
    units: 1,
  },
  {
    name: "a bucket has the refill of one lag more",
    limit: BUCKET,
    steps: [onA(30, { atMs: 0 }), onB(15 + 6 + 1, { atMs: 500 })],
    units: 1,
  },
  {
    name: "a debt is repaid",
    limit: BUCKET,
    steps: [onA(30, { atMs: 0 }), onB(30, { atMs: 0 }), onA(6 + 1, { atMs: 1_000 })],
    units: 1,
  },
  {
    name: "each node's bucket is repaid",
    limit: BUCKET,
    steps: [
      onA(30, { atMs: 0 }),
      onB(30, { atMs: 0 }),
      onC(30, { atMs: 0 }),
      onA(6 + 1, { atMs: 2_000 }),
    ],
    units: 1,
  },
  // Partitions and clocks.
  {
    name: "a bucket need not repay the other side",
    limit: BUCKET,
    steps: [onA(30, { atMs: 0 }), onB(31, { atMs: 500, reachedMs: 400 })],
    units: 1,
  },
  {
    name: "a window counts the other side",
    limit: WINDOW,
    steps: [onA(30, { atMs: 0 }), onB(1, { atMs: 500, reachedMs: 400 })],
    units: 1,
  },
  {
    // At 1.9 s, a tenth of the 90 units still counts, which leaves 21.
    name: "a sliding window forgives nothing",
    limit: SLIDING,
    steps: [
      onA(30, { atMs: 0 }),
      onB(30, { atMs: 0 }),
      onC(30, { atMs: 0 }),
      onA(22, { atMs: 1_900 }),
    ],
    units: 1,
  },
  {
    name: "each side has the limit",
    limit: WINDOW,
    steps: [onA(30, { atMs: 0 }), onB(31, { atMs: 500, state: "unreachable" })],
    units: 1,
  },
  {
    name: "sides count together again",
    limit: WINDOW,
    steps: [onB(20, { atMs: 0, state: "unreachable" }), onA(11, { atMs: 500 })],
    units: 1,
  },
  {
    name: "a clock puts units into another window",
    limit: WINDOW,
    steps: [onB(30, { atMs: 0, skewMs: -1 }), onA(31, { atMs: 500 })],
    units: 1,
  },
]) {
  test(name, () => assert.equal(excess(limit, steps), units));
}

test("credit comes on top: its size once, and its rate", () => {
  // A fifth of 30 is a credit of 6, and a rate of 6 a second. With `minCredit`, each of the two nodes has 5.
  const credit = { maxOvershoot: 0.2 };
  assert.equal(excess(WINDOW, [onA(30, { atMs: 0 }), onB(6 + 6 + 1, { atMs: 500 })], credit), 1);
  assert.equal(
    excess(WINDOW, [onA(30, { atMs: 0 }), onB(2 * 5 + 6 + 1, { atMs: 500 })], {
      ...credit,
      minCredit: 5,
    }),
    1,
  );
  assert.equal(
    excess(BUCKET, [onA(30, { atMs: 0 }), onB(15 + 6 + 6 + 3 + 1, { atMs: 500 })], credit),
    1,
  );
});

test("gossip at an interval of one second is back at the ideal 70 s after a partition", async () => {
  const limit = tokenBucket({ capacity: 100, refill: "100/s" });
  const report = await simulate({
    ...scenarioOf(limit, 5, [{ rate: 1_200, keys: { count: 4 } }], { gossip: { interval: "1s" } }),
    duration: "100s",
    faults: [
      {
        fault: "partition",
        at: "5s",
        for: "15s",
        sides: [
          [1, 2],
          [3, 4, 5],
        ],
      },
    ],
  });

  const { verdicts } = report.configurations[0]!;
  for (const { held, detail } of verdicts) assert.ok(held, detail);
  assert.match(verdicts.find(({ check }) => check === "convergence")!.detail, /from 90 s to 100 s/);
});

test("a burst on a new key exceeds the bucket by less than a fifth, and the verdict has the excess", async () => {
  const limit = tokenBucket({ capacity: 100, refill: "1/h" });

  // About 300 requests in 330 ms.
  for (const seed of [1, 2, 3]) {
    const scenario = scenarioOf(limit, 3, [{ rate: 909, keys: ["k"], until: 330 }]);
    const { verdicts, allowedUnits } = (await simulate({ ...scenario, seed })).configurations[0]!;

    const { held, excesses } = verdicts[0]!;
    assert.ok(held && allowedUnits < 120, `${allowedUnits} units`);
    assert.equal(Math.round(excesses![0]!.units), Math.max(allowedUnits - 100, 0));
  }
});

for (const { capacity, cost } of [
  { capacity: 4, cost: 1 },
  { capacity: 20, cost: 5 },
]) {
  test(`rounding does not drift beyond the bound in a lasting flood: cost ${cost} of ${capacity}`, async () => {
    const limit = tokenBucket({ capacity, refill: `${2 * capacity}/s` });
    const scenario = scenarioOf(limit, 2, [{ rate: 100, keys: ["k"], cost }]);
    const [report] = (await simulate({ ...scenario, duration: "5m" })).configurations;

    for (const { held, detail } of report!.verdicts) assert.ok(held, detail);
    assert.ok(report!.allowedOverIdeal! > 0.97, `${report!.allowedOverIdeal}`);
  });
}

for (const limit of [BUCKET, WINDOW, SLIDING]) {
  test(`a flood on a key that all nodes serve stays within the bound: ${limit.algorithm}`, async () => {
    const flood = { rate: 5_000, keys: ["k"], from: 1_200, until: 1_500 };
    const report = await simulate(scenarioOf(limit, 5, [{ rate: 20, keys: ["k"] }, flood]));

    const { held, detail } = report.configurations[0]!.verdicts[0]!;
    assert.ok(held, detail);
  });
}

test("a clock that is set slightly ahead may refill a bucket", async () => {
  const scenario = scenarioOf(BUCKET, 1, [{ rate: 500, keys: ["k"] }]);
  const faults = [{ fault: "clock-step" as const, at: "1s", nodes: [1], stepMs: 20 }];

  const report = await simulate({ ...scenario, faults });

  const { held, excesses } = report.configurations[0]!.verdicts[0]!;
  assert.ok(held && excesses![0]!.units > 0.1, JSON.stringify(excesses));
});
