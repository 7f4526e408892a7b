// Without faults, `hybrid` allows nearly as much as one limiter that sees every request, on all nodes alike, and asks
// the store rarely.
//
// That one limiter is the "ideal" of a report. Each load is a token bucket and a steady rate of requests. Unless it
// says otherwise, it has five nodes and one key, and lasts 20 simulated seconds.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type ConfigurationReport, simulate, type TrafficOptions } from "tidegate-simulator";
import { test } from "vitest";
import { sum } from "../src/world/sums.ts";

interface Load {
  readonly name: string;
  readonly capacity: number;
  readonly refill: string;
  /** Requests a second, of all nodes together. */
  readonly rate: number;
  readonly nodes?: number;
  readonly keys?: number;
  readonly network?: { readonly latencyMs: number; readonly jitterMs: number };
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

/** Networks, by the fixed and the mean random time of one way. */
const NEAR = { latencyMs: 0.125, jitterMs: 0.0625 };
const MEDIUM = { latencyMs: 0.5, jitterMs: 0.25 };
const FAR = { latencyMs: 1.25, jitterMs: 0.625 };

/** A busy key at about twice its limit. */
const HOT = { capacity: 7_000, refill: "7000/s", rate: 15_000 };

/** Loads above the limit: at least 99 % of the ideal is allowed. */
const ABOVE: readonly Load[] = [
  { name: "one hot key", ...HOT },
  { name: "one hot key, far store", ...HOT, network: FAR },
  { name: "one node", nodes: 1, capacity: 100, refill: "100/s", rate: 300 },
  { name: "two nodes", nodes: 2, capacity: 100, refill: "100/s", rate: 1_000, network: MEDIUM },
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
  {
    name: "one hot key, far store",
    capacity: 15_000,
    refill: "20000/s",
    rate: 15_000,
    network: FAR,
  },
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

/** Whether each node gets its own stream for each cost. Only then does the report have the units of each node. */
function hasStreamsByNode({ nodes = DEFAULT_NODES, costs = [1] }: Load): boolean {
  return nodes * costs.length <= MAX_STREAMS;
}

function trafficOf(load: Load): TrafficOptions[] {
  const { nodes = DEFAULT_NODES, keys = 1, costs = [1], firstPart = 1 / nodes } = load;
  const stream = { keys: { count: keys, distribution: "zipf" }, from: `${START_S}s` } as const;
  if (!hasStreamsByNode(load)) return [{ ...stream, rate: load.rate }];

  return Array.from({ length: nodes }, (_, node): TrafficOptions[] => {
    const part = node === 0 ? firstPart : (1 - firstPart) / (nodes - 1);
    const weights = Array.from({ length: nodes }, (_, other) => (other === node ? 1 : 0));
    const rate = (load.rate * part) / costs.length;
    return costs.map((cost) => ({ ...stream, name: `node ${node + 1}`, rate, cost, weights }));
  }).flat();
}

/** Simulates a load, asserts that the simulator's own checks held, and returns the report. */
async function simulateLoad(
  load: Load,
  coordination: "hybrid" | "central" = "hybrid",
): Promise<ConfigurationReport> {
  const { nodes = DEFAULT_NODES, network = NEAR, seconds = DEFAULT_SECONDS, minCredit } = load;
  const limits = [tokenBucket({ capacity: load.capacity, refill: load.refill })];
  const { configurations } = await simulate({
    name: load.name,
    duration: `${START_S + seconds}s`,
    nodes: { count: nodes },
    network,
    traffic: trafficOf(load),
    configurations: { [coordination]: { limits, coordination, ...(minCredit && { minCredit }) } },
  });

  const [report] = configurations as [ConfigurationReport];
  for (const { check, held, detail } of report.verdicts) assert.ok(held, `${check}: ${detail}`);
  return report;
}

/** Returns the success rate of each node: its allowed units divided by its asked ones. Needs streams by node. */
function successRatesOf({ traffic }: ConfigurationReport): number[] {
  const nodeNames = new Set(traffic.map(({ name }) => name));
  return [...nodeNames].map((nodeName) => {
    const streams = traffic.filter(({ name }) => name === nodeName);
    return (
      sum(streams.map(({ allowedUnits }) => allowedUnits)) / sum(streams.map(({ units }) => units))
    );
  });
}

/** Jain's index of fairness, which is 1 if all rates are equal. */
function jainIndexOf(rates: number[]): number {
  return sum(rates) ** 2 / (rates.length * sum(rates.map((rate) => rate ** 2)));
}

/** Returns that index as the simulator's own check reports it. */
function reportedJainIndex({ verdicts }: ConfigurationReport): number {
  const detail = verdicts.find(({ check }) => check === "fairness")?.detail ?? "";
  return Number(/index of the nodes is ([\d.]+)/.exec(detail)?.[1]);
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

    if (load.firstPart === undefined) {
      const index = hasStreamsByNode(load)
        ? jainIndexOf(successRatesOf(report))
        : reportedJainIndex(report);
      assert.ok(index >= 0.95, `Jain's index is ${index}`);
    } else {
      // A node with few requests finds units by chance, half as many as a node that asks all the time.
      const worstRate = Math.min(...successRatesOf(report));
      const overallRate = report.allowedUnits / report.units;
      assert.ok(worstRate >= 0.5 * overallRate, `${worstRate} on one node, ${overallRate} on all`);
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
