// Without faults, `hybrid` allows nearly as much as one limiter that sees every request, on all nodes alike, and asks
// the store rarely.
//
// That one limiter is the "ideal" of a report. Each load is a token bucket and a steady rate of requests. Unless it
// says otherwise, it has five nodes and one key, and lasts 20 simulated seconds.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type ConfigurationReport, simulate, type TrafficOptions } from "tidegate-simulator";
import { test } from "vitest";

interface Load {
  readonly name: string;
  readonly capacity: number;
  readonly refill: string;
  /** Requests a second, of all nodes together. */
  readonly rate: number;
  readonly nodes?: number;
  readonly keys?: number;
  readonly latencyMs?: number;
  readonly seconds?: number;
  /** The first node's part of the requests. If left out, all have the same. */
  readonly firstPart?: number;
  /** Whether the limit is too small for a useful credit. The key then needs the plain checks of `central`. */
  readonly isSmall?: boolean;
  readonly minCredit?: number;
  readonly costs?: readonly number[];
}

const DEFAULT_NODES = 5;
const DEFAULT_SECONDS = 20;

/** A busy key at about twice its limit. */
const HOT = { capacity: 7_000, refill: "7000/s", rate: 15_000 };

/** Loads above the limit: at least 99 % of the ideal is allowed. */
const ABOVE: readonly Load[] = [
  { name: "one hot key", ...HOT },
  { name: "one hot key, 5 ms", ...HOT, latencyMs: 5 },
  { name: "one node", nodes: 1, capacity: 100, refill: "100/s", rate: 300 },
  { name: "two nodes", nodes: 2, capacity: 100, refill: "100/s", rate: 1_000, latencyMs: 2 },
  { name: "50 nodes", nodes: 50, ...HOT },
  {
    name: "50 nodes, small",
    nodes: 50,
    capacity: 100,
    refill: "100/s",
    rate: 3_000,
    minCredit: 5,
    seconds: 110,
  },
  { name: "small bucket", capacity: 20, refill: "10/s", rate: 100, seconds: 60, isSmall: true },
  { name: "slow", capacity: 5, refill: "5/m", rate: 5, seconds: 3_600, isSmall: true },
  { name: "20 users", keys: 20, capacity: 100, refill: "100/s", rate: 15_000 },
  { name: "one node has 90 %", ...HOT, firstPart: 0.9 },
  {
    name: "costs of 1 to 10",
    capacity: 1_000,
    refill: "1000/s",
    rate: 1_000,
    seconds: 60,
    costs: [1, 5, 10],
  },
  { name: "a little above", capacity: 1_000, refill: "1000/s", rate: 1_100, seconds: 60 },
];

/** Loads below the limit: at most one request in a thousand is denied. */
const BELOW: readonly Load[] = [
  { name: "one hot key", capacity: 15_000, refill: "20000/s", rate: 15_000 },
  { name: "one hot key, 5 ms", capacity: 15_000, refill: "20000/s", rate: 15_000, latencyMs: 5 },
  { name: "near the limit", capacity: 1_000, refill: "1000/s", rate: 900 },
  { name: "half of a small bucket", capacity: 20, refill: "10/s", rate: 5, seconds: 120 },
  { name: "50 nodes, half", nodes: 50, capacity: 100, refill: "100/s", rate: 50, seconds: 60 },
  { name: "50 nodes, a handful", nodes: 50, capacity: 100, refill: "10/s", rate: 2, seconds: 120 },
  { name: "login, 5 a minute", capacity: 5, refill: "5/m", rate: 0.03, seconds: 3_600 },
];

/** New nodes give no credit until they know their number, so the traffic starts after that. */
const START_S = 4;
/** The most streams of requests that a simulation accepts. */
const MAX_STREAMS = 16;

/** Simulates a load, asserts that the simulator's own checks held, and returns the report. */
async function simulateLoad(
  load: Load,
  coordination: "hybrid" | "central" = "hybrid",
): Promise<ConfigurationReport> {
  const {
    nodes = DEFAULT_NODES,
    keys = 1,
    latencyMs = 0.5,
    seconds = DEFAULT_SECONDS,
    costs = [1],
  } = load;
  const { firstPart = 1 / nodes, minCredit } = load;
  const stream = { keys: { count: keys, distribution: "zipf" }, from: `${START_S}s` } as const;
  // One stream for each node, so that the report has the units of each.
  const traffic = Array.from({ length: nodes }, (_, node): TrafficOptions[] => {
    const part = node === 0 ? firstPart : (1 - firstPart) / (nodes - 1);
    const weights = Array.from({ length: nodes }, (_, other) => (other === node ? 1 : 0));
    const rate = (load.rate * part) / costs.length;
    return costs.map((cost) => ({ ...stream, name: `node ${node + 1}`, rate, cost, weights }));
  }).flat();

  const limits = [tokenBucket({ capacity: load.capacity, refill: load.refill })];
  const { configurations } = await simulate({
    name: load.name,
    duration: `${START_S + seconds}s`,
    nodes: { count: nodes },
    network: { latencyMs: latencyMs / 4, jitterMs: latencyMs / 8 },
    traffic: traffic.length > MAX_STREAMS ? [{ ...stream, rate: load.rate }] : traffic,
    configurations: { [coordination]: { limits, coordination, ...(minCredit && { minCredit }) } },
  });

  const [report] = configurations as [ConfigurationReport];
  for (const { check, held, detail } of report.verdicts) assert.ok(held, `${check}: ${detail}`);
  return report;
}

/**
 * Measures how evenly the nodes were served. A node's part is its allowed units divided by its asked ones.
 * `index` is Jain's index of the parts, which is 1 if all are equal. `smallestShare` is the smallest part, divided by
 * that of all nodes together.
 */
function fairnessOf(
  { traffic, verdicts, units, allowedUnits }: ConfigurationReport,
  nodeCount = DEFAULT_NODES,
) {
  const nodes = new Map<string, { asked: number; allowed: number }>();
  for (const stream of traffic) {
    const { asked, allowed } = nodes.get(stream.name) ?? { asked: 0, allowed: 0 };
    const sums = { asked: asked + stream.units, allowed: allowed + stream.allowedUnits };
    nodes.set(stream.name, sums);
  }

  const parts = [...nodes.values()].map(({ asked, allowed }) => allowed / asked);
  const sum = parts.reduce((all, part) => all + part, 0);
  const squares = parts.reduce((all, part) => all + part ** 2, 0);

  // If there are more nodes than streams, only the simulator's own check has the index.
  const fairnessDetail = verdicts.find(({ check }) => check === "fairness")?.detail;
  const index = Number(/index of the nodes is ([\d.]+)/.exec(fairnessDetail ?? "")?.[1]);
  return {
    index: nodeCount > MAX_STREAMS ? index : sum ** 2 / (parts.length * squares),
    smallestShare: (Math.min(...parts) * units) / allowedUnits,
  };
}

/** Leaves the loads with many requests or nodes to a release, because they take long to simulate. */
function tagsOf({ rate, seconds = DEFAULT_SECONDS, nodes = DEFAULT_NODES }: Load) {
  return rate * seconds > 10_000 || nodes > DEFAULT_NODES ? "release" : [];
}

for (const load of ABOVE) {
  test(`above the limit: ${load.name}`, { tags: tagsOf(load) }, async () => {
    const report = await simulateLoad(load);
    const ratio = report.allowedOverIdeal!;
    assert.ok(ratio >= 0.99, `allowed ${ratio} of the ideal`);

    const { index, smallestShare } = fairnessOf(report, load.nodes);
    if (load.firstPart === undefined) {
      assert.ok(index >= 0.95, `Jain's index is ${index}`);
    } else {
      // A node with few requests finds units by chance, half as many as a node that asks all the time.
      assert.ok(smallestShare >= 0.5, `one node got ${smallestShare} of its part`);
    }

    if (load.isSmall) {
      const ofCentral = report.keyUpdates / (await simulateLoad(load, "central")).keyUpdates;
      assert.ok(ofCentral <= 1.02, `${ofCentral} times the updates of central`);
    } else {
      const updates = report.keyUpdates / report.requests;
      assert.ok(updates <= 0.1, `${updates} updates for each request`);
    }
  });
}

for (const load of BELOW) {
  test(`below the limit: ${load.name}`, { tags: tagsOf(load) }, async () => {
    const { units, allowedUnits } = await simulateLoad(load);
    const denied = 1 - allowedUnits / units;
    assert.ok(denied <= 0.001, `denied ${denied} of the requests`);
  });
}
