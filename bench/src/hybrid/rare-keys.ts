// Compares hybrid with central on rare keys, its worst case. The two are close there, and the speed of a shared machine
// drifts by more than their difference. So they run in turn, over several rounds.

import { setTimeout as sleep } from "node:timers/promises";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { HERE } from "../against/checkout.ts";
import type { Benchmark } from "../benchmark.ts";
import { Histogram } from "../process/histogram.ts";
import type { Section } from "../report/section.ts";
import { type Nodes, startNodes } from "./nodes.ts";
import { beginAccount } from "./redis-use.ts";
import { WORKLOADS } from "./workloads.ts";

const WORKLOAD = WORKLOADS.at(-1)!;
const NODES = 5;
const LOAD = { policy: "measured", perSecond: 15_000 } as const;
/** By then V8 has optimized the code that runs only once for each call to Redis. */
const WARM_UP_MS = 30_000;
const ROUND_MS = 8_000;
/** After this time all leases have ended, and all buckets are full. */
const SETTLE_MS = 2_000;

/** The costs of one contender in one round. Both contenders get the same requests. */
interface Costs {
  readonly redisUs: number;
  readonly nodesUs: number;
  readonly p99Ms: number;
}

export const rareKeysBenchmark: Benchmark = {
  name: "rare-keys",
  page: "hybrid.md",
  async run({ rounds }) {
    const redis = await startRedis();
    const sides: { readonly nodes: Nodes; readonly costs: Costs[] }[] = [];
    try {
      for (const contender of ["central", "hybrid"] as const) {
        const options = { contender, workload: WORKLOAD, checkout: HERE, redisPort: redis.port };
        const nodes = await startNodes(NODES, options);
        sides.push({ nodes, costs: [] });
        await measure(nodes, redis, { seed: 0, durationMs: WARM_UP_MS });
      }
      for (let seed = 1; seed <= rounds; seed += 1) {
        for (const { nodes, costs } of seed % 2 === 0 ? sides : sides.toReversed())
          costs.push(await measure(nodes, redis, { seed, durationMs: ROUND_MS }));
      }
      return [compare(sides[1]!.costs, sides[0]!.costs)];
    } finally {
      await Promise.all([...sides.map(({ nodes }) => nodes.kill()), redis.stop()]);
    }
  },
};

async function measure(
  nodes: Nodes,
  { client }: RedisServer,
  round: { seed: number; durationMs: number },
): Promise<Costs> {
  await client.flushdb();
  const account = await beginAccount(client);
  const latency = new Histogram();
  let nodesUs = 0;
  for (const report of await nodes.run({ ...LOAD, ...round })) {
    if (report.rejection !== undefined) throw new Error(`a check rejected: ${report.rejection}`);
    latency.merge(new Histogram(report.latency));
    nodesUs += report.cpuUs;
  }
  await sleep(SETTLE_MS);
  return { redisUs: (await account()).cpuUs, nodesUs, p99Ms: latency.percentile(0.99) };
}

function compare(hybrid: readonly Costs[], central: readonly Costs[]): Section {
  const ratios = (cost: keyof Costs) =>
    hybrid.map((one, round) => one[cost] / central[round]![cost]);
  const delays = hybrid.map(({ p99Ms }, round) => p99Ms - central[round]!.p99Ms);
  const rows = [
    { contender: "Redis CPU, hybrid ÷ central", unit: "ratio", values: ratios("redisUs") },
    { contender: "node CPU, hybrid ÷ central", unit: "ratio", values: ratios("nodesUs") },
    { contender: "p99, hybrid − central", unit: "ms", values: delays },
  ] as const;
  return {
    title: "Hybrid and central in turn",
    how:
      `${WORKLOAD.title}. A warm-up of ${WARM_UP_MS / 1_000} s, ` +
      `then ${hybrid.length} rounds of ${ROUND_MS / 1_000} s.`,
    measurements: rows,
  };
}
