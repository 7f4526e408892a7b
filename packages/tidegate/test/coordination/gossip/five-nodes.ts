// Five nodes that exchange their counts every 100 ms of virtual time. They have two policies: the bucket "api" for
// tests of rates, and the window "day" for tests of exact counts. It is noon, so that window does not end.

import assert from "node:assert/strict";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { fixedWindow, tokenBucket } from "../../../src/index.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";

export const CAPACITY = 100;
export const RATE = 100;
export const DAY_LIMIT = 100;
export const NOON_US = Date.UTC(2026, 0, 1, 12) * 1_000;
export const POLICIES = {
  api: { limits: [tokenBucket({ capacity: CAPACITY, refill: `${RATE}/s` })] },
  day: { limits: [fixedWindow({ limit: DAY_LIMIT, window: "1d" })] },
};
const SEED = 5;

/** Creates the nodes, and lets them meet. */
export async function createCluster(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const random = createSeededRandom(SEED);
  const cluster = new Cluster({
    policies: POLICIES,
    nodes: 5,
    random,
    startUs: NOON_US,
    ...options,
  });
  await cluster.pass(1_000);
  return cluster;
}

/** Returns a load on the policy "api", of this many requests a second at each node. */
export function loadOf(perSecond: number, keys = ["k"]) {
  return { policy: "api", keys, perSecond, random: createSeededRandom(SEED, 1) };
}

export async function remainingAt(cluster: Cluster, { node = 0, policy = "day", key = "k" }) {
  const { remaining } = await cluster.nodes[node]!.limiter.peek({ policy, key, cost: 0 });
  return remaining;
}

/** Takes units of the key "k" on a node, over as many rounds as needed. */
export async function take(cluster: Cluster, { node = 0, units = 1, policy = "day" }) {
  let left = units;
  for (let round = 0; round < 50 && left > 0; round += 1) {
    left -= await cluster.ask(node, policy, "k", left);
    await cluster.pass(100);
  }
  assert.equal(left, 0, "allowed in the end");
}
