// Two traps of nodes that share limits without a store; test/README.md lists all traps.
//
// Trap 16: nodes that exchange their remaining tokens, and keep the maximum, undo each other's charges. They must
// exchange the units that they have allowed. Trap 17: after a long partition these units add up to a huge debt, which
// would lock a key out. So the debt must be bounded.

import assert from "node:assert/strict";
import { fixedWindow, tokenBucket } from "tidegate";
import { createSeededRandom } from "tidegate-test-support/seeded-random";
import { describe, test } from "vitest";
import { Cluster } from "./cluster.ts";

const NODES = 5;
const CAPACITY = 100;
const RATE = 100;
const INTERVAL_MS = 100;
const SECONDS = 20;
/** The time in which an empty bucket fills. */
const FILL_MS = (1_000 * CAPACITY) / RATE;
/** Requests per node and millisecond, which is far more than the limit. */
const REQUESTS_PER_MS = 1;

/** A common but wrong design: each node has its own bucket, and adopts the highest token count of its peers. */
class MaxMergingBucket {
  tokens = CAPACITY;
  #filledMs = 0;

  fill(nowMs: number): void {
    this.tokens = Math.min(this.tokens + ((nowMs - this.#filledMs) * RATE) / 1_000, CAPACITY);
    this.#filledMs = nowMs;
  }

  take(): boolean {
    if (this.tokens < 1) return false;
    this.tokens -= 1;
    return true;
  }

  merge(other: MaxMergingBucket): void {
    this.tokens = Math.max(this.tokens, other.tokens);
  }
}

/** Returns the requests that nodes of the wrong design allow. In each round, each node merges two random peers. */
function allowedByMaxMerging(): number {
  const { next } = createSeededRandom(1);
  const nodes = Array.from({ length: NODES }, () => new MaxMergingBucket());
  let allowed = 0;
  for (let nowMs = 0; nowMs < 1_000 * SECONDS; nowMs += 1) {
    for (const node of nodes) {
      node.fill(nowMs);
      for (let time = 0; time < REQUESTS_PER_MS; time += 1) {
        if (node.take()) allowed += 1;
      }
    }
    if (nowMs % INTERVAL_MS > 0) continue;
    for (const node of nodes) {
      for (let peer = 0; peer < 2; peer += 1) node.merge(nodes[Math.floor(next() * NODES)]!);
    }
  }
  return allowed;
}

/** Returns the requests that gossip allows under the same load. */
async function allowedByGossip(): Promise<number> {
  const cluster = new Cluster({
    policies: { api: { limits: [tokenBucket({ capacity: CAPACITY, refill: `${RATE}/s` })] } },
    nodes: NODES,
    random: createSeededRandom(1),
    interval: `${INTERVAL_MS}ms`,
  });
  await cluster.pass(1_000);
  let allowed = 0;
  for (let ms = 0; ms < 1_000 * SECONDS; ms += 10) {
    for (let node = 0; node < NODES; node += 1) {
      allowed += await cluster.ask(node, "api", "k", 10 * REQUESTS_PER_MS);
    }
    await cluster.pass(10);
  }
  return allowed;
}

const ISOLATED_NODES = [0, 1, 2, 3];

/** Returns four nodes that have each allowed the whole limits alone for some minutes, and have just met again. */
async function createHealedCluster(partitionMinutes: number): Promise<Cluster> {
  const cluster = new Cluster({
    policies: {
      api: { limits: [tokenBucket({ capacity: CAPACITY, refill: `${RATE}/s` })] },
      window: { limits: [fixedWindow({ limit: CAPACITY, window: "10s" })] },
    },
    nodes: ISOLATED_NODES.length,
    random: createSeededRandom(2),
    interval: "1s",
  });
  await cluster.pass(5_000);

  cluster.weather.sides = ISOLATED_NODES.map((node) => [`node-${node}`]);
  for (let second = 0; second < 60 * partitionMinutes; second += 1) {
    for (const node of ISOLATED_NODES) {
      await cluster.ask(node, "api", "k", 200);
      await cluster.ask(node, "window", "k", 20);
    }
    await cluster.pass(1_000);
  }

  cluster.weather.sides = [];
  // Each node receives the units that the others allowed during the partition.
  await cluster.pass(2_500);
  return cluster;
}

async function assertDebtIsBounded(cluster: Cluster): Promise<void> {
  for (const { limiter, status } of cluster.nodes) {
    const { retryAfterMs } = await limiter.peek({ policy: "api", key: "k" });
    assert.ok(retryAfterMs! <= FILL_MS, `${retryAfterMs} ms of debt`);

    // `debts()` sums in steps, and its last value is the total.
    const totalDebt = [...status().debts()].at(-1)!;
    assert.ok(totalDebt.units <= 2 * CAPACITY);
  }
}

/** Sends 200 requests to each node once a second, and returns the allowed ones. */
async function flood(
  cluster: Cluster,
  policy: string,
  { seconds }: { seconds: number },
): Promise<number> {
  let allowed = 0;
  for (let second = 0; second < seconds; second += 1) {
    for (const node of ISOLATED_NODES) allowed += await cluster.ask(node, policy, "k", 200);
    await cluster.pass(1_000);
  }
  return allowed;
}

describe("gossip", () => {
  test("trap 16: merging remaining tokens by maximum enforces no limit; merging allowed units does", {
    tags: "long",
  }, async () => {
    const ideal = CAPACITY + RATE * SECONDS;

    const maxMergingRatio = allowedByMaxMerging() / ideal;
    assert.ok(maxMergingRatio > 1.9, `merging by maximum allows ${maxMergingRatio} of the limit`);

    const gossipRatio = (await allowedByGossip()) / ideal;
    assert.ok(Math.abs(gossipRatio - 1) <= 0.02, `gossip allows ${gossipRatio} of the limit`);
  });

  test("trap 17: after a partition heals, no key is locked out for longer than its bucket takes to fill", {
    tags: "long",
  }, async () => {
    for (const partitionMinutes of [1, 10]) {
      const cluster = await createHealedCluster(partitionMinutes);
      await assertDebtIsBounded(cluster);

      await cluster.pass(1_500 + 2 * FILL_MS);
      const byBucket = await flood(cluster, "api", { seconds: 5 });
      assert.ok(byBucket >= 3 * RATE, `${byBucket} in five seconds`);

      // A window carries no debt into the next.
      await cluster.pass(10_000);
      const byWindow = await flood(cluster, "window", { seconds: 9 });
      assert.ok(byWindow >= 0.9 * CAPACITY, `${byWindow} in a window after it`);
    }
  });
});
