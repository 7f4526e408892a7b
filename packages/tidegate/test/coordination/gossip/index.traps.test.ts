// Traps of nodes that share limits without a store: the content of their messages, and the effects of a partition.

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

describe("gossip", () => {
  test("trap 16: merging remaining tokens by maximum enforces no limit; merging allowed units does", {
    tags: "long",
  }, async () => {
    const ideal = CAPACITY + RATE * SECONDS;

    const larger = allowedByMaxMerging() / ideal;
    assert.ok(larger > 1.9, `the larger of remaining tokens allows ${larger} of the limit`);

    const ours = (await allowedByGossip()) / ideal;
    assert.ok(Math.abs(ours - 1) <= 0.02, `gossip allows ${ours} of the limit`);
  });

  test("trap 17: after a partition heals, no key is locked out for longer than its bucket takes to fill", {
    tags: "long",
  }, async () => {
    for (const minutes of [1, 10]) {
      const cluster = new Cluster({
        policies: {
          api: { limits: [tokenBucket({ capacity: CAPACITY, refill: `${RATE}/s` })] },
          window: { limits: [fixedWindow({ limit: CAPACITY, window: "10s" })] },
        },
        nodes: 4,
        random: createSeededRandom(2),
        interval: "1s",
      });
      await cluster.pass(5_000);

      cluster.weather.sides = [["node-0"], ["node-1"], ["node-2"], ["node-3"]];
      for (let second = 0; second < 60 * minutes; second += 1) {
        for (let node = 0; node < 4; node += 1) {
          await cluster.ask(node, "api", "k", 200);
          await cluster.ask(node, "window", "k", 20);
        }
        await cluster.pass(1_000);
      }

      cluster.weather.sides = [];
      // Each node receives the units that the others allowed during the partition.
      await cluster.pass(2_500);
      for (const { limiter, status } of cluster.nodes) {
        const { retryAfterMs } = await limiter.peek({ policy: "api", key: "k" });
        assert.ok(retryAfterMs! <= FILL_MS, `${retryAfterMs} ms of debt`);
        assert.ok([...status().debts()].at(-1)!.units <= 2 * CAPACITY);
      }

      await cluster.pass(1_500 + 2 * FILL_MS);
      let allowed = 0;
      for (let round = 0; round < 5; round += 1) {
        for (let node = 0; node < 4; node += 1) allowed += await cluster.ask(node, "api", "k", 200);
        await cluster.pass(1_000);
      }
      assert.ok(allowed >= 3 * RATE, `${allowed} in five seconds`);

      await cluster.pass(10_000);
      let inWindow = 0;
      for (let round = 0; round < 9; round += 1) {
        for (let node = 0; node < 4; node += 1) {
          inWindow += await cluster.ask(node, "window", "k", 200);
        }
        await cluster.pass(1_000);
      }
      assert.ok(inWindow >= 0.9 * CAPACITY, `${inWindow} in a window after it`);
    }
  });
});
