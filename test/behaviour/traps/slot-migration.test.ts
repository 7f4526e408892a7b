// While a Redis Cluster moves a slot to another node, it can answer a call on several keys of that slot with TRYAGAIN.
// If the migration never ends, the check fails, and the warning must name that cause.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import {
  type RedisServer,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, test } from "vitest";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";
import { openLimiter } from "./redis-limiter.ts";

beforeAll(extendTimeouts);

const CLUSTER_SLOTS = 16_384;

test("a slot that stays in migration is the reason in the log", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const cluster = await startRedisCluster();
  context.onTestFinished(() => cluster.stop());
  const { limiter, warnings } = openLimiter(context, { url: cluster.url });
  const request = { policy: "log", key: "a" };
  await beginMigration(cluster.nodes, slotOf(redisKey("tidegate", request.policy, request.key)));

  const decision = await limiter.check(request);

  assert.equal(decision.source, "fallback");
  const { code, message } = await eventually(() => warnings[0] ?? assert.fail("no warning"));
  assert.equal(code, "TIDEGATE_STORE_FAILED");
  assert.match(message, /slot is moving.*TRYAGAIN/);
});

/** Begins to move a slot to the next node, and never finishes. The nodes own equal ranges of slots, in their order. */
async function beginMigration(nodes: readonly RedisServer[], slot: number): Promise<void> {
  const owner = Math.floor((nodes.length * slot) / CLUSTER_SLOTS);
  const from = nodes[owner]!.client;
  const to = nodes[(owner + 1) % nodes.length]!.client;

  const fromId = String(await from.call("CLUSTER", "MYID"));
  await to.call("CLUSTER", "SETSLOT", slot, "IMPORTING", fromId);
  const toId = String(await to.call("CLUSTER", "MYID"));
  await from.call("CLUSTER", "SETSLOT", slot, "MIGRATING", toId);
}
