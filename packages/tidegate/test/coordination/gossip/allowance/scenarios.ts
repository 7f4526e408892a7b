// The scenarios that need the rules in docs/gossip-allowance.md. Each returns one figure, which is 1 at best.

import { createSeededRandom } from "../../../../../simulator/src/world/seeded-random.ts";
import { fixedWindow, tokenBucket } from "../../../../src/index.ts";
import type { PolicyOptions } from "../../../../src/policy/policy-options.ts";
import { Cluster, type ClusterOptions } from "../cluster.ts";
import { type Allowed, ask, idealOf } from "../load.ts";

const FAST = { limits: [tokenBucket({ capacity: 100, refill: "100/s" })] };
const DAY = { limits: [fixedWindow({ limit: 300, window: "1d" })] };
const SHARE = { partition: "share" } as const;
const REGIONS = { nodes: 4, region: (node: number) => (node < 2 ? "eu" : "us") };
const KEYS = ["a", "b", "c", "d"];

async function start(seed: number, api: PolicyOptions, options: Partial<ClusterOptions> = {}) {
  const random = createSeededRandom(seed);
  const cluster = new Cluster({ policies: { api }, nodes: 5, random, ...options });
  await cluster.pass(2_000);
  const traffic = { policy: "api", keys: KEYS, random: createSeededRandom(seed, 1) };
  const ideal = idealOf(cluster, []);
  return {
    cluster,
    /** Sends `rate` requests a second for each key to each node. */
    send: (rate: number, ms: number) =>
      ask(cluster, { ...traffic, perSecond: rate * KEYS.length }, ms, ideal),
    /** Separates the first nodes from the others. */
    cut(count: number) {
      cluster.weather.sides = [cluster.members.slice(0, count), cluster.members.slice(count)];
    },
  };
}

/** Sends one request to each of the first nodes, 15 ms apart, and returns the allowed units. */
async function sendInTurns(cluster: Cluster, nodes: number, cost: number): Promise<number> {
  let units = 0;
  for (let node = 0; node < nodes; node += 1) {
    units += await cluster.ask(node, "api", "k", 1, cost);
    await cluster.pass(15);
  }
  return units;
}

const overIdeal = ({ units, ideal }: Allowed) => units / ideal;
const poorestOverMean = ({ units, byNode }: Allowed) =>
  (Math.min(...byNode) * byNode.length) / units;

export const SCENARIOS = {
  async "new key"(seed) {
    const { send } = await start(seed, { ...DAY, ...SHARE });
    return overIdeal(await send(1_000, 600));
  },
  async "short windows"(seed) {
    const limits = [fixedWindow({ limit: 50, window: "1s" })];
    const { send } = await start(seed, { limits, ...SHARE }, { nodes: 12 });
    return overIdeal(await send(40, 3_000));
  },
  async "page load"(seed) {
    const { cluster } = await start(seed, DAY);
    return (await cluster.ask(0, "api", "k", 120)) / 120;
  },
  async "moving flood"(seed) {
    const { cluster } = await start(seed, DAY);
    return (await sendInTurns(cluster, 5, 300)) / 300;
  },
  async "large costs"(seed) {
    const { cluster } = await start(seed, DAY, { nodes: 10 });
    return (await sendInTurns(cluster, 3, 90)) / 270;
  },
  async "slow rounds"(seed) {
    const { send } = await start(seed, FAST, { interval: "2s" });
    await send(40, 6_000);
    return overIdeal(await send(40, 16_000));
  },
  async pulses(seed) {
    const { cluster } = await start(seed, FAST, { nodes: 4, interval: "1s" });
    const units: number[] = [];
    for (let second = 0; second < 15; second += 1) {
      for (let node = 0; node < 4; node += 1) units.push(await cluster.ask(node, "api", "k", 100));
      await cluster.pass(1_000);
    }
    // The last ten seconds, when the first pulse is repaid.
    return units.slice(-40).reduce((sum, each) => sum + each) / 1_000;
  },
  async "quota in regions"(seed) {
    const { send } = await start(seed, DAY, REGIONS);
    return overIdeal(await send(50, 5_000));
  },
  async "flood in regions"(seed) {
    const { send } = await start(seed, DAY, { nodes: 9, region: (node) => `region-${node % 3}` });
    return overIdeal(await send(1_000, 150));
  },
  async "silent region"(seed) {
    const { send, cut } = await start(seed, FAST, REGIONS);
    await send(50, 4_000);
    cut(2);
    return overIdeal(await send(50, 6_000));
  },
  async healed(seed) {
    const { send, cut } = await start(seed, FAST);
    await send(40, 1_000);
    cut(1);
    await send(40, 3_000);
    cut(0);
    await send(40, 3_000);
    return poorestOverMean(await send(40, 3_000));
  },
  async "healed regions"(seed) {
    const limits = [tokenBucket({ capacity: 100, refill: "10/s" })];
    const { send, cut } = await start(
      seed,
      { limits },
      { ...REGIONS, nodes: 3, interval: "500ms" },
    );
    await send(5, 20_000);
    cut(2);
    await send(5, 28_000);
    cut(0);
    await send(10, 25_000);
    return poorestOverMean(await send(10, 10_000));
  },
  async "divided bucket"(seed) {
    const { send, cut } = await start(seed, { ...FAST, ...SHARE });
    await send(40, 2_000);
    cut(2);
    return overIdeal(await send(40, 8_000));
  },
  async "divided quota"(seed) {
    const { send, cut } = await start(seed, { ...DAY, ...SHARE });
    const before = await send(20, 1_500);
    cut(2);
    const { units, ideal } = await send(20, 6_000);
    return (before.units + units) / (before.ideal + ideal);
  },
} satisfies Record<string, (seed: number) => Promise<number>>;
