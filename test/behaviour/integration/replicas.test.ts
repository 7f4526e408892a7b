// A store that waits for replicas, on real servers: a confirmed count is on the replica, and without a replica the
// failure policy answers.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { createClient, createClientPool, createCluster } from "redis";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient";
import {
  clusterArgs,
  meet,
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { describe, type TestContext, test, vi } from "vitest";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { settled } from "../../../packages/tidegate/test/support/manual-timer.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";

const limits = [fixedWindow({ limit: 1_000, window: "24h" })];

function open(options: RedisStoreOptions): Limiter {
  return createLimiter({
    store: redisStore({ ...options, replicas: 1 }),
    policies: patient({ api: { limits } }),
  });
}

/** Lets a replica start at once. */
const AT_ONCE = ["--repl-diskless-sync-delay", "0"];

/** The first of a Cluster's three masters has a third of the 16,384 slots. */
const FIRST_MASTER_SLOTS = 5_461;

/** Starts a server with a replica that has received everything. Both stop with the test. */
async function startPair(
  context: TestContext,
): Promise<{ master: RedisServer; replica: RedisServer }> {
  const master = await startRedis({ args: AT_ONCE });
  const replica = await startRedis({ args: ["--replicaof", "127.0.0.1", String(master.port)] });
  await eventually(async () => {
    assert.match(await replica.client.info("replication"), /master_link_status:up/);
  });
  context.onTestFinished(async () => {
    await Promise.all([master.stop(), replica.stop()]);
  });
  return { master, replica };
}

const idOf = async ({ client }: RedisServer) => String(await client.call("CLUSTER", "MYID"));

/** Gives a master of a Cluster a replica, until the test ends. */
async function addReplica(master: RedisServer, context: TestContext): Promise<void> {
  const replica = await startRedis({ args: await clusterArgs() });
  context.onTestFinished(() => replica.stop());
  await meet(replica, master);
  const id = await idOf(master);
  await eventually(() => replica.client.call("CLUSTER", "REPLICATE", id));
}

async function sourceOf(limiter: Limiter, key = "k"): Promise<string> {
  return (await limiter.check({ policy: "api", key })).source;
}

describe("replicas: 1", { skip: withoutRedis }, () => {
  test("a replica has every count before the check is answered", async (context) => {
    const { master, replica } = await startPair(context);
    const limiter = open({ url: master.url });
    context.onTestFinished(() => limiter.close());
    const name = redisKey("tidegate", "api", "k");
    await eventually(async () => assert.equal(await sourceOf(limiter), "store"));

    for (let index = 0; index < 50; index += 1) {
      // A busy machine may time out. Then there is no promise.
      if ((await sourceOf(limiter)) !== "store") continue;
      const copy = await replica.client.getBuffer(name);
      assert.deepEqual(copy, await master.client.getBuffer(name));
    }
  });

  test("a busy tick stays one call, because a second would wait behind the WAIT of the first", async (context) => {
    const { master } = await startPair(context);
    const sent = vi.spyOn(master.client, "sendCommand");
    const limiter = open({ client: master.client });
    context.onTestFinished(() => limiter.close());
    const requests = Array.from({ length: 40 }, (_, key) => ({ policy: "api", key: `${key}` }));
    await eventually(async () => assert.equal(await sourceOf(limiter), "store"));
    await limiter.checkEach(requests);

    sent.mockClear();
    await limiter.checkEach(requests);

    const checks = sent.mock.calls.filter((call) => `${call[0].args[2]}`.includes("{api:"));
    assert.equal(checks.length, 1);
  });

  const clients = {
    "a url": async ({ url }: RedisServer) => ({ options: { url }, end: () => {} }),
    ioredis: async ({ port }: RedisServer) => {
      const client = new Redis({ port }).on("error", () => {});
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
      tags: "long",
    }, async (context) => {
      const { master, replica } = await startPair(context);
      const { options, end } = await connect(master);
      const limiter = open(options);
      context.onTestFinished(() => limiter.close().then(end));
      await eventually(async () => assert.equal(await sourceOf(limiter), "store"));

      process.kill(replica.pid, "SIGSTOP");
      for (let index = 0; index < 10; index += 1) {
        assert.equal(await sourceOf(limiter, `key-${index}`), "fail-closed");
      }
      await assert.rejects(
        limiter.ping(),
        /replica is down.*0 of 1 replicas confirmed the write within 250 ms/,
      );

      process.kill(replica.pid, "SIGCONT");
      await eventually(async () => assert.equal(await sourceOf(limiter, "new"), "store"));
    });
  }

  // A new connection has written nothing, so Redis 8 and Valkey would confirm at once.
  test("ioredis does not repeat a WAIT on a new connection", async (context) => {
    const { master, replica } = await startPair(context);
    const { options, end } = await clients.ioredis(master);
    const limiter = open(options);
    context.onTestFinished(() => limiter.close().then(end));
    await eventually(async () => assert.equal(await sourceOf(limiter), "store"));
    const sent = vi.spyOn(options.client, "sendCommand");
    const name = redisKey("tidegate", "api", "lost");

    process.kill(replica.pid, "SIGSTOP");
    const answer = sourceOf(limiter, "lost");
    await eventually(async () => assert.equal(await master.client.exists(name), 1));
    await master.client.call("CLIENT", "KILL", "TYPE", "normal");
    const source = await answer;
    process.kill(replica.pid, "SIGCONT");

    assert.equal(source, "fail-closed");
    const waits = sent.mock.calls.map((call) => call[0]).filter((one) => one.name === "WAIT");
    assert.equal(new Set(waits).size, waits.length);
  });

  test("in a Cluster, each node waits for its own replica", { tags: "long" }, async (context) => {
    const cluster = await startRedisCluster(() => AT_ONCE);
    context.onTestFinished(() => cluster.stop());
    await addReplica(cluster.nodes[0]!, context);
    const limiter = open({ url: cluster.url });
    context.onTestFinished(() => limiter.close());
    const keys = Array.from({ length: 12 }, (_, index) => `key-${index}`);
    const isFirst = (key: string) => slotOf(redisKey("tidegate", "api", key)) < FIRST_MASTER_SLOTS;
    const [replicated, alone] = [keys.filter(isFirst), keys.filter((key) => !isFirst(key))];
    assert.ok(replicated.length > 0 && alone.length > 0);

    await eventually(async () => {
      for (const key of replicated) assert.equal(await sourceOf(limiter, key), "store");
    });
    for (const key of alone) assert.equal(await sourceOf(limiter, key), "fail-closed");
  });

  test("a check that a Cluster redirects waits for the replica of its new node", {
    tags: "long",
  }, async (context) => {
    const cluster = await startRedisCluster(() => AT_ONCE);
    context.onTestFinished(() => cluster.stop());
    const [first, replicated, alone] = cluster.nodes as [RedisServer, RedisServer, RedisServer];
    for (const master of [first, replicated]) await addReplica(master, context);
    const limiter = open({ url: cluster.url });
    context.onTestFinished(() => limiter.close());
    const slotOfKey = (key: string) => slotOf(redisKey("tidegate", "api", key));
    const keys = Array.from({ length: 60 }, (_, index) => `key-${index}`);
    const ofFirst = keys.filter((key) => slotOfKey(key) < FIRST_MASTER_SLOTS);
    // A key of each master that has a replica.
    const probes = [ofFirst.pop()!, keys.find((key) => Math.floor(slotOfKey(key) / 5_462) === 1)!];

    for (const { target, expected } of [
      { target: replicated, expected: "store" },
      { target: alone, expected: "fail-closed" },
    ]) {
      for (const redirection of ["ASK", "MOVED"]) {
        await eventually(async () => {
          for (const key of probes) assert.equal(await sourceOf(limiter, key), "store");
        });
        const key = ofFirst.pop()!;
        const setSlot = async (server: RedisServer, state: string, other: RedisServer) =>
          server.client.call("CLUSTER", "SETSLOT", slotOfKey(key), state, await idOf(other));
        await setSlot(target, "IMPORTING", first);
        await setSlot(first, "MIGRATING", target);
        if (redirection === "MOVED")
          for (const server of [target, first]) await setSlot(server, "NODE", target);

        assert.equal(await sourceOf(limiter, key), expected, redirection);
      }
    }

    // Without a connection to the old node, ioredis sends a call and its WAIT to any two nodes.
    const others = Array.from({ length: 16 }, () => open({ url: cluster.url }));
    context.onTestFinished(async () => {
      await Promise.all(others.map((other) => other.close()));
    });
    for (const other of others)
      await eventually(async () => assert.equal(await sourceOf(other, probes[0]), "store"));
    const key = ofFirst.pop()!;
    const id = await idOf(alone);
    for (const { client } of [alone, first, replicated])
      await client.call("CLUSTER", "SETSLOT", slotOfKey(key), "NODE", id);
    await first.client.call("CLIENT", "KILL", "TYPE", "normal");
    await settled();
    const sources = await Promise.all(others.map((other) => sourceOf(other, key)));
    assert.deepEqual(new Set(sources), new Set(["fail-closed"]));
  });

  test("rejects clients that may send a WAIT on another connection", () => {
    const pool = createClientPool({ url: "redis://127.0.0.1:1" });
    const cluster = createCluster({ rootNodes: [{ url: "redis://127.0.0.1:1" }] });
    for (const client of [pool, cluster]) {
      assert.throws(() => open({ client }), /replicas needs a client with one connection/);
    }
  });
});
