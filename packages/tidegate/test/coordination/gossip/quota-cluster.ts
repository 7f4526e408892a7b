// A cluster for tests of exact counts, and helpers to spend, read and restart it. Its quota lasts a month, so no unit
// comes back during a test, however much virtual time passes. All helpers use the policy "api".

import assert from "node:assert/strict";
import { createSeededRandom } from "../../../../simulator/src/world/seeded-random.ts";
import { calendarWindow } from "../../../src/index.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";

export const MINUTE_MS = 60_000;
export const month = (limit: number) => [calendarWindow({ name: "quota", limit, per: "month" })];

/** Creates three nodes that have met. By default, the policy "api" has 1,000 units a month. */
export async function createCluster(options: Partial<ClusterOptions> = {}): Promise<Cluster> {
  const policies = { api: { limits: month(1_000) } };
  const cluster = new Cluster({
    policies,
    nodes: 3,
    random: createSeededRandom(7),
    interval: "1s",
    ...options,
  });
  await cluster.pass(10_000);
  return cluster;
}

/** Takes this many units on a node, and retries those that are denied. Two seconds pass after each try. */
export async function take(
  cluster: Cluster,
  node: number,
  units: number,
  key = "k",
): Promise<void> {
  for (let left = units, round = 0; left > 0; round += 1) {
    assert.ok(round < 50, "allowed in the end");
    left -= await cluster.ask(node, "api", key, left);
    await cluster.pass(2_000);
  }
}

/** Returns the remaining units on each running node. */
export function remaining({ nodes }: Cluster, key = "k"): Promise<number[]> {
  const running = nodes.filter(({ isDown }) => !isDown);
  return Promise.all(
    running.map(
      async ({ limiter }) => (await limiter.peek({ policy: "api", key, cost: 0 })).remaining,
    ),
  );
}

/** Stops a node gracefully, and returns the lines of its file. */
export async function stop(cluster: Cluster, node: number): Promise<string[]> {
  const closed = cluster.nodes[node]!.limiter.close();
  await cluster.pass(600);
  await closed;
  return cluster.nodes[node]!.save();
}

/** Restarts one node after another, each with an empty memory. */
export async function restartAll(
  cluster: Cluster,
  afterStart = (_node: number) => {},
): Promise<void> {
  for (const node of cluster.nodes.keys()) {
    await stop(cluster, node);
    cluster.start(node);
    afterStart(node);
    await cluster.pass(5_000);
  }
}

/** Sends each node one request for each of `keys` keys, which are named `k0`, `k1` and so on, starting at `from`. */
export async function askAll(cluster: Cluster, keys: number, from = 0): Promise<void> {
  for (let key = from; key < from + keys; key += 1) {
    for (const node of cluster.nodes.keys()) await cluster.ask(node, "api", `k${key}`);
  }
}

/** Asserts the units that each running node has left of the first `keys` keys of `askAll()`. */
export async function expectLeft(
  cluster: Cluster,
  keys: number,
  expectedOf: (key: number) => number,
): Promise<void> {
  for (let key = 0; key < keys; key += 1) {
    for (const left of await remaining(cluster, `k${key}`)) {
      assert.equal(left, expectedOf(key), `k${key}`);
    }
  }
}
