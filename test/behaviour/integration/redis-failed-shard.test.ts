// One primary of a Cluster hangs or is down. The keys of the other two must not notice.
//
// Each test starts a real Cluster of three primaries without replicas. A key belongs to a slot, and each primary serves
// a third of the slots. A frozen primary (SIGSTOP) keeps its connections open, but answers nothing.

import assert from "node:assert/strict";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { patient } from "tidegate-test-support/patient-policies";
import {
  type RedisServer,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { extendTimeouts, unhurried } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import { connectRedis } from "../../../packages/tidegate/src/internal/redis.ts";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { slotOfKey } from "../../../packages/tidegate/test/support/redis-key.ts";

const CALL_TIMEOUT_MS = 1_000;
/** Enough keys that each primary has some. */
const KEYS = Array.from({ length: 30 }, (_, index) => `k${index}`);
const policies = patient({ api: { limits: [fixedWindow({ limit: 1_000, window: "1d" })] } });

describe("a Cluster with a failed primary", { tags: "long", skip: withoutRedis }, () => {
  test("calls to a frozen primary do not cost the connections to the others", async (t) => {
    const cluster = await startCluster(t);
    const connection = connectRedis(cluster.url);
    t.onTestFinished(() => connection.close?.());

    const [frozen] = cluster.nodes as [RedisServer];
    const frozenKey = KEYS.find((key) => primaryOf(slotOf(key)) === 0)!;
    const healthyKeys = KEYS.filter((key) => primaryOf(slotOf(key)) !== 0);
    // Redis gives each new connection a new id, so equal ids prove that none was replaced.
    const readConnectionId = (key: string) =>
      connection.send(key, ["CLIENT", "ID"], CALL_TIMEOUT_MS);
    const readHealthyIds = () => unhurried(() => Promise.all(healthyKeys.map(readConnectionId)));
    const idsBefore = await readHealthyIds();

    // Once ioredis has dropped the frozen node, it sends that node's calls to a healthy one, which redirects them.
    process.kill(frozen.pid, "SIGSTOP");
    for (let calls = 0; calls < 6; calls += 1) {
      await assert.rejects(connection.send(frozenKey, ["GET", frozenKey], CALL_TIMEOUT_MS));
    }

    assert.deepEqual(await readHealthyIds(), idsBefore);
  });

  for (const downIndex of [0, 1, 2]) {
    test(`a new limiter counts its first checks on the others while primary ${downIndex} is down`, async (t) => {
      t.onTestFinished(extendTimeouts());
      const cluster = await startCluster(t);
      await cluster.nodes[downIndex]!.stop();
      const healthyKeys = KEYS.filter((key) => primaryOf(slotOfKey("api", key)) !== downIndex);

      // ioredis asks random nodes while it connects, so one start could pass by luck.
      for (let starts = 0; starts < 10; starts += 1) {
        const limiter = createLimiter({ store: redisStore({ url: cluster.url }), policies });
        const sources = await readSources(limiter, healthyKeys).finally(() => limiter.close());
        assert.deepEqual(sources, new Set(["store"]));
      }
    });
  }
});

/** Starts a Cluster whose healthy primaries go on serving, and take a minute to declare another one failed. */
async function startCluster(t: TestContext) {
  const cluster = await startRedisCluster(() => [
    "--cluster-require-full-coverage",
    "no",
    "--cluster-node-timeout",
    "60000",
  ]);
  t.onTestFinished(cluster.stop);
  return cluster;
}

/** Returns the index of the primary that serves one of the 16,384 slots. */
function primaryOf(slot: number): number {
  return [5_461, 10_922, 16_384].findIndex((end) => slot < end);
}

/** Checks all keys at once. The source of a decision is "store" if Redis has made it. */
async function readSources(limiter: Limiter, keys: string[]): Promise<Set<string>> {
  const decisions = await Promise.all(keys.map((key) => limiter.check({ policy: "api", key })));
  return new Set(decisions.map(({ source }) => source));
}
