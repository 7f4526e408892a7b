// Both errors of a limiter side by side: denials of callers within their limit, and the units that a flood gets.

import { type Limit, tokenBucket } from "tidegate";
import { type ConfigurationOptions, simulate, type TrafficOptions } from "tidegate-simulator";
import type { Benchmark } from "../benchmark.ts";
import type { Column, Measurement } from "../report/section.ts";

/** The traffic starts when the nodes have counted each other. An outage starts a second earlier. */
const START_MS = 5_000;

const CONTENDERS: Record<string, Omit<ConfigurationOptions, "limits">> = {
  local: { coordination: "local" },
  central: {},
  hybrid: { coordination: "hybrid" },
  gossip: { coordination: "gossip" },
  "gossip, maxOvershoot 0.25": { coordination: "gossip", maxOvershoot: 0.25 },
  "Redis is down: allow": { onStoreFailure: "allow" },
  "Redis is down: local": { onStoreFailure: "local" },
  "Redis is down: share": { onStoreFailure: "share" },
  "Redis is down: deny": { onStoreFailure: "deny" },
};

interface Workload {
  readonly title: string;
  readonly how: string;
  readonly limit: Limit;
  readonly durationMs: number;
  readonly callers: readonly TrafficOptions[];
  readonly floodRate: number;
}

/** Returns the requests of ten callers, who start a second apart. */
function createVisits(name: string, visit: { count: number; gapMs: number; cost?: number }) {
  const { count, gapMs, cost = 1 } = visit;
  return Array.from({ length: 10 * count }, (_, index) => {
    const caller = Math.floor(index / count);
    return { key: `${name}:${caller}`, atMs: 1_007 * caller + gapMs * (index % count), cost };
  });
}

const PAGE = { count: 40, gapMs: 2 };

const WORKLOADS: readonly Workload[] = [
  {
    title: "100 a minute",
    how:
      "Each caller has a token bucket of 100, and the test runs for 30 s. Forty callers keep to that limit. " +
      "Ten load a page that makes 40 requests to one node, and ten load such a page from all nodes in turn. " +
      "Ten send one node a steady 80 % of the allowed rate. The last ten send one node three requests that " +
      "cost 30 each.",
    limit: tokenBucket({ capacity: 100, refill: "100/m" }),
    durationMs: 30_000,
    callers: [
      { requests: createVisits("page", PAGE), spread: "by-key" },
      { requests: createVisits("spread page", PAGE), spread: "round-robin" },
      { requests: createVisits("steady", { count: 27, gapMs: 750 }), spread: "by-key" },
      { requests: createVisits("costly", { count: 3, gapMs: 9_000, cost: 30 }), spread: "by-key" },
    ],
    floodRate: 200,
  },
  {
    title: "2,000 a second, with a burst of 100",
    how: "A token bucket, for 3 s. Two callers send 80 % of the rate: one to one node, and one to random nodes.",
    limit: tokenBucket({ capacity: 100, refill: "2000/s" }),
    durationMs: 3_000,
    callers: [
      { rate: 1_600, keys: ["sticky"], spread: "by-key" },
      { rate: 1_600, keys: ["spread"] },
    ],
    floodRate: 20_000,
  },
];

export const falseDenialsBenchmark: Benchmark = {
  name: "false-denials",
  page: "false-denials.md",
  async *run() {
    for (const workload of WORKLOADS) {
      const measurements: Measurement[] = [];
      for (const contender of Object.keys(CONTENDERS)) {
        const columns: Column[] = [];
        for (const nodes of [5, 20]) columns.push(...(await measure(workload, contender, nodes)));
        measurements.push({ contender, unit: "%", values: [], columns });
      }
      const flood = `The flood sends ${workload.floodRate.toLocaleString("en-US")} requests a second to random nodes.`;
      yield { title: workload.title, how: `${workload.how} ${flood}`, measurements };
    }
  },
};

async function measure(workload: Workload, contender: string, nodes: number): Promise<Column[]> {
  const settings = CONTENDERS[contender]!;
  const duration = START_MS + workload.durationMs;
  const streams = [{ rate: workload.floodRate, keys: ["flood"] }, ...workload.callers];
  const { configurations } = await simulate({
    name: workload.title,
    duration,
    nodes: { count: nodes },
    traffic: streams.map((stream) => ({ ...stream, from: START_MS })),
    configurations: { [contender]: { limits: [workload.limit], ...settings } },
    faults: settings.onStoreFailure
      ? [{ fault: "store-refuses", at: START_MS - 1_000, for: duration }]
      : [],
  });
  const { falseDenials, requests, traffic, verdicts } = configurations[0]!;
  const failed = verdicts.find(({ held }) => !held);
  if (failed) throw new Error(`${contender} on ${nodes} nodes, ${failed.check}: ${failed.detail}`);
  const flood = traffic[0]!;
  const denied = falseDenials.requests / (requests - flood.units);
  return [
    { title: `${nodes} nodes: false denials`, unit: "%", value: 100 * denied },
    {
      title: `${nodes} nodes: flood ÷ ideal`,
      unit: "ratio",
      value: flood.allowedUnits / flood.idealUnits,
    },
  ];
}
