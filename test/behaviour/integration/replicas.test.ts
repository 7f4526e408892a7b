// A store that waits for replicas, on real servers: a confirmed count is on the replica, and without a replica the
// failure policy answers.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Redis } from "ioredis";
import { createClient, createClientPool, createCluster } from "redis";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/key.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";
import { eventually } from "../../support/eventually.ts";
import { patient } from "../../support/patient.ts";
import {
  clusterArgs,
  meet,
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "../../support/redis-server.ts";
import { onlyLong } from "../../support/size.ts";

const limits = [fixedWindow({ limit: 1_000, window: "24h" })];

function open(options: RedisStoreOptions): Limiter {
  return createLimiter({
    store: redisStore({ ...options, replicas: 1 }),
    policies: patient({ api: { limits } }),
  });
}

/** Lets a replica start at once. */
const AT_ONCE = ["--repl-diskless-sync-delay", "0"];

/** Starts a server with a replica that has received everything. */
async function startPair(): Promise<{ master: RedisServer; replica: RedisServer }> {
  const master = await startRedis({ args: AT_ONCE });
  const replica = await startRedis({ args: ["--replicaof", "127.0.0.1", String(master.port)] });
  await eventually(async () => {
    assert.match(await replica.client.info("replication"), /master_link_status:up/);
  });
  return { master, replica };
}

async function sourceOf(limiter: Limiter, key = "k"): Promise<string> {
  return (await limiter.check({ policy: "api", key })).source;
}

describe("replicas: 1", { skip: withoutRedis }, () => {
  test("a replica has every count before the check is answered", async (context) => {
    const { master, replica } = await startPair();
    context.after(() => Promise.all([master.stop(), replica.stop()]));
    const limiter = open({ url: master.url });
    context.after(() => limiter.close());
    const name = redisKey("tidegate", "api", "k");
    await eventually(async () => assert.equal(await sourceOf(limiter), "store"));
    for (let turn = 0; turn < 50; turn += 1) {
      // A busy machine may miss the deadline. Then there is no promise.
      if ((await sourceOf(limiter)) !== "store") continue;
      const copy = await replica.client.getBuffer(name);
      assert.deepEqual(copy, await master.client.getBuffer(name));
    }
  });

  test("a busy turn stays one call, because a second would wait behind the WAIT of the first", async (context) => {
    const { master, replica } = await startPair();
    context.after(() => Promise.all([master.stop(), replica.stop()]));
    const call = context.mock.method(master.client, "call");
    const limiter = open({ client: master.client });
    context.after(() => limiter.close());
    const requests = Array.from({ length: 40 }, (_, key) => ({ policy: "api", key: `${key}` }));
    await eventually(async () => assert.equal(await sourceOf(limiter), "store"));
    await limiter.checkAll(requests);
    call.mock.resetCalls();
    await limiter.checkAll(requests);
    const checks = call.mock.calls.filter(({ arguments: args }) => `${args[3]}`.includes("{api:"));
    assert.equal(checks.length, 1);
  });

  const clients = {
    "a url": async ({ url }: RedisServer) => ({ options: { url }, end: () => {} }),
    ioredis: async ({ port }: RedisServer) => {
      const client = new Redis({ port, autoResendUnfulfilledCommands: false });
      return { options: { client }, end: () => client.disconnect() };
    },
    redis: async ({ url }: RedisServer) => {
      const client = createClient({ url }).on("error", () => {});
      await client.connect();
      return { options: { client }, end: () => client.destroy() };
    },
  };
  for (const [name, connect] of Object.entries(clients)) {
    test(`${name}: while the replica is frozen, the failure policy answers`, {
      skip: onlyLong,
    }, async (context) => {
      const { master, replica } = await startPair();
      context.after(() => Promise.all([master.stop(), replica.stop()]));
      const { options, end } = await connect(master);
      const limiter = open(options);
      context.after(() => limiter.close().then(end));
      await eventually(async () => assert.equal(await sourceOf(limiter), "store"));
      process.kill(replica.pid, "SIGSTOP");
      for (let turn = 0; turn < 10; turn += 1) {
        assert.equal(await sourceOf(limiter, `key-${turn}`), "fail-closed");
      }
      await assert.rejects(limiter.ping(), /0 of 1 replicas confirmed the write within 250 ms/);
      process.kill(replica.pid, "SIGCONT");
      await eventually(async () => assert.equal(await sourceOf(limiter, "new"), "store"));
    });
  }

  test("in a Cluster, each node waits for its own replica", { skip: onlyLong }, async (context) => {
    const cluster = await startRedisCluster(() => AT_ONCE);
    context.after(() => cluster.stop());
    const [master] = cluster.nodes;
    const replica = await startRedis({ args: await clusterArgs() });
    context.after(() => replica.stop());
    await meet(replica, master!);
    const id = String(await master!.client.call("CLUSTER", "MYID"));
    await eventually(() => replica.client.call("CLUSTER", "REPLICATE", id));
    const limiter = open({ url: cluster.url });
    context.after(() => limiter.close());
    const keys = Array.from({ length: 12 }, (_, index) => `key-${index}`);
    // The first node has the first third of the slots.
    const isFirst = (key: string) => slotOf(redisKey("tidegate", "api", key)) < 5_461;
    const [kept, alone] = [keys.filter(isFirst), keys.filter((key) => !isFirst(key))];
    assert.ok(kept.length > 0 && alone.length > 0);
    await eventually(async () => {
      for (const key of kept) assert.equal(await sourceOf(limiter, key), "store");
    });
    for (const key of alone) assert.equal(await sourceOf(limiter, key), "fail-closed");
  });

  test("refuses clients that may send a WAIT on another connection", () => {
    const pool = createClientPool({ url: "redis://127.0.0.1:1" });
    const cluster = createCluster({ rootNodes: [{ url: "redis://127.0.0.1:1" }] });
    for (const client of [pool, cluster]) {
      assert.throws(() => open({ client }), /replicas needs a client with one connection/);
    }
  });
});
