// With `replicas: 1`, the store follows its writes with the Redis command WAIT, which blocks until a replica has them.
// So a check that the store decides (source "store") survives a failover. If no replica confirms it, the failure policy
// answers, which here denies (source "fail-closed"). The tests use real servers; SIGSTOP freezes one, and SIGCONT thaws
// it.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { createClient, createClientPool, createCluster } from "redis";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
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

function openLimiter(options: RedisStoreOptions): Limiter {
  return createLimiter({
    store: redisStore({ ...options, replicas: 1 }),
    policies: patient({ api: { limits } }),
  });
}

/** Lets a replica start at once. */
const SYNC_AT_ONCE = ["--repl-diskless-sync-delay", "0"];

/** Each of a Cluster's three masters has a third of the slots. */
const SLOTS_PER_MASTER = Math.floor(16_384 / 3);

/** Starts a server with a replica that has received everything. Both stop with the test. */
async function startWithReplica(
  context: TestContext,
): Promise<{ master: RedisServer; replica: RedisServer }> {
  const master = await startRedis({ args: SYNC_AT_ONCE });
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

async function untilStoreDecides(limiter: Limiter, key = "k"): Promise<void> {
  await eventually(async () => assert.equal(await sourceOf(limiter, key), "store"));
}

const slotOfKey = (key: string) => slotOf(redisKey("tidegate", "api", key));

const KEYS = Array.from({ length: 60 }, (_, index) => `key-${index}`);

/** Returns some keys whose slots belong to the master at this place of a new Cluster. */
function keysOfMaster(place: number): string[] {
  return KEYS.filter((key) => Math.floor(slotOfKey(key) / SLOTS_PER_MASTER) === place);
}

/** Tells a server the state of a key's slot, such as "MIGRATING" to its peer. */
async function setSlot(
  server: RedisServer,
  change: { key: string; state: string; peer: RedisServer },
) {
  const { key, state, peer } = change;
  await server.client.call("CLUSTER", "SETSLOT", slotOfKey(key), state, await idOf(peer));
}

/** While a slot moves, its origin redirects with ASK, and afterwards with MOVED. */
async function redirect(move: {
  key: string;
  origin: RedisServer;
  target: RedisServer;
  redirection: "ASK" | "MOVED";
}): Promise<void> {
  const { key, origin, target, redirection } = move;
  await setSlot(target, { key, state: "IMPORTING", peer: origin });
  await setSlot(origin, { key, state: "MIGRATING", peer: target });
  if (redirection === "ASK") return;

  await setSlot(target, { key, state: "NODE", peer: target });
  await setSlot(origin, { key, state: "NODE", peer: target });
}

/** Starts a Cluster whose slots can move from `origin`, which has a replica, to a master with one or without. */
async function startClusterForMoves(context: TestContext) {
  const cluster = await startRedisCluster(() => SYNC_AT_ONCE);
  context.onTestFinished(() => cluster.stop());
  const origin = cluster.nodes[0]!;
  const replicated = cluster.nodes[1]!;
  const unreplicated = cluster.nodes[2]!;
  await addReplica(origin, context);
  await addReplica(replicated, context);

  const [stayingKey, ...movableKeys] = keysOfMaster(0);
  return {
    url: cluster.url,
    origin,
    replicated,
    unreplicated,
    stayingKey: stayingKey!,
    movableKeys,
  };
}

describe("replicas: 1", { skip: withoutRedis }, () => {
  test("a replica has every count before the check is answered", async (context) => {
    const { master, replica } = await startWithReplica(context);
    const limiter = openLimiter({ url: master.url });
    context.onTestFinished(() => limiter.close());
    const name = redisKey("tidegate", "api", "k");
    await untilStoreDecides(limiter);

    for (let index = 0; index < 50; index += 1) {
      // A busy machine may time out. The replica may then lag behind.
      if ((await sourceOf(limiter)) !== "store") continue;
      const copy = await replica.client.getBuffer(name);
      assert.deepEqual(copy, await master.client.getBuffer(name));
    }
  });

  test("a busy tick stays one call, because a second would wait behind the WAIT of the first", async (context) => {
    const { master } = await startWithReplica(context);
    const sent = vi.spyOn(master.client, "sendCommand");
    const limiter = openLimiter({ client: master.client });
    context.onTestFinished(() => limiter.close());
    const requests = Array.from({ length: 40 }, (_, key) => ({ policy: "api", key: `${key}` }));
    await untilStoreDecides(limiter);
    await limiter.checkEach(requests);

    sent.mockClear();
    await limiter.checkEach(requests);

    // The third argument of EVALSHA is its first key.
    const checks = sent.mock.calls.filter((call) => `${call[0].args[2]}`.includes("{api:"));
    assert.equal(checks.length, 1);
  });

  const clients = {
    "a url": async ({ url }: RedisServer) => ({ options: { url }, disconnect: () => {} }),
    ioredis: async ({ port }: RedisServer) => {
      const client = new Redis({ port }).on("error", () => {});
      return { options: { client }, disconnect: () => client.disconnect() };
    },
    redis: async ({ url }: RedisServer) => {
      const client = createClient({ url }).on("error", () => {});
      await client.connect();
      return { options: { client }, disconnect: () => client.destroy() };
    },
  };
  for (const [name, connect] of Object.entries(clients)) {
    test(`${name}: while the replica is frozen, the failure policy answers`, {
      tags: "long",
    }, async (context) => {
      const { master, replica } = await startWithReplica(context);
      const { options, disconnect } = await connect(master);
      const limiter = openLimiter(options);
      context.onTestFinished(() => limiter.close().then(disconnect));
      await untilStoreDecides(limiter);

      process.kill(replica.pid, "SIGSTOP");
      for (let index = 0; index < 10; index += 1) {
        assert.equal(await sourceOf(limiter, `key-${index}`), "fail-closed");
      }
      await assert.rejects(
        limiter.ping(),
        /replica is down.*0 of 1 replicas confirmed the write within 250 ms/,
      );

      process.kill(replica.pid, "SIGCONT");
      await untilStoreDecides(limiter, "new");
    });
  }

  // A new connection has written nothing, so Redis 8 and Valkey would confirm at once.
  test("ioredis does not repeat a WAIT on a new connection", async (context) => {
    const { master, replica } = await startWithReplica(context);
    const { options, disconnect } = await clients.ioredis(master);
    const limiter = openLimiter(options);
    context.onTestFinished(() => limiter.close().then(disconnect));
    await untilStoreDecides(limiter);
    const sent = vi.spyOn(options.client, "sendCommand");
    const name = redisKey("tidegate", "api", "lost");

    process.kill(replica.pid, "SIGSTOP");
    const answer = sourceOf(limiter, "lost");
    await eventually(async () => assert.equal(await master.client.exists(name), 1));
    await master.client.call("CLIENT", "KILL", "TYPE", "normal");
    const source = await answer;
    process.kill(replica.pid, "SIGCONT");

    assert.equal(source, "fail-closed");
    const waits = sent.mock.calls
      .map((call) => call[0])
      .filter((command) => command.name === "WAIT");
    // To repeat a command, ioredis would send the same object again.
    assert.equal(new Set(waits).size, waits.length);
  });

  test("rejects clients that may send a WAIT on another connection", () => {
    const pool = createClientPool({ url: "redis://127.0.0.1:1" });
    const cluster = createCluster({ rootNodes: [{ url: "redis://127.0.0.1:1" }] });
    for (const client of [pool, cluster]) {
      assert.throws(() => openLimiter({ client }), /replicas needs a client with one connection/);
    }
  });
});

describe("replicas: 1 in a Cluster", { tags: "long", skip: withoutRedis }, () => {
  test("each node waits for its own replica", async (context) => {
    const cluster = await startRedisCluster(() => SYNC_AT_ONCE);
    context.onTestFinished(() => cluster.stop());
    await addReplica(cluster.nodes[0]!, context);
    const limiter = openLimiter({ url: cluster.url });
    context.onTestFinished(() => limiter.close());
    const keys = KEYS.slice(0, 12);
    const replicated = keys.filter((key) => keysOfMaster(0).includes(key));
    const unreplicated = keys.filter((key) => !replicated.includes(key));
    assert.ok(replicated.length > 0 && unreplicated.length > 0);

    await eventually(async () => {
      for (const key of replicated) assert.equal(await sourceOf(limiter, key), "store");
    });
    for (const key of unreplicated) assert.equal(await sourceOf(limiter, key), "fail-closed");
  });

  test("a redirected check waits for the replica of its new node", async (context) => {
    const { url, origin, replicated, unreplicated, stayingKey, movableKeys } =
      await startClusterForMoves(context);
    const limiter = openLimiter({ url });
    context.onTestFinished(() => limiter.close());
    const untilBothReplicasConfirm = () =>
      eventually(async () => {
        assert.equal(await sourceOf(limiter, stayingKey), "store");
        assert.equal(await sourceOf(limiter, keysOfMaster(1)[0]), "store");
      });
    const moves = [
      { target: replicated, redirection: "ASK", source: "store" },
      { target: replicated, redirection: "MOVED", source: "store" },
      { target: unreplicated, redirection: "ASK", source: "fail-closed" },
      { target: unreplicated, redirection: "MOVED", source: "fail-closed" },
    ] as const;

    for (const [index, { target, redirection, source }] of moves.entries()) {
      const key = movableKeys[index]!;
      await untilBothReplicasConfirm();

      await redirect({ key, origin, target, redirection });

      assert.equal(await sourceOf(limiter, key), source, redirection);
    }
  });

  // Without a connection to the old node, ioredis sends a call and its WAIT to any two nodes.
  test("the replica of another node does not confirm a check whose slot has moved", async (context) => {
    const { url, origin, replicated, unreplicated, stayingKey, movableKeys } =
      await startClusterForMoves(context);
    // So many that some pick a node with a replica for the WAIT.
    const limiters = Array.from({ length: 16 }, () => openLimiter({ url }));
    context.onTestFinished(async () => {
      await Promise.all(limiters.map((limiter) => limiter.close()));
    });
    await untilStoreDecides(limiters[0]!, keysOfMaster(1)[0]);
    for (const limiter of limiters) await untilStoreDecides(limiter, stayingKey);
    // Redis gives away only an empty slot, and that of the first movable key also holds a key of the store's own.
    const key = movableKeys.at(-6)!;

    for (const server of [unreplicated, origin, replicated]) {
      await setSlot(server, { key, state: "NODE", peer: unreplicated });
    }
    await origin.client.call("CLIENT", "KILL", "TYPE", "normal");
    await settled();

    const sources = await Promise.all(limiters.map((limiter) => sourceOf(limiter, key)));
    assert.deepEqual(new Set(sources), new Set(["fail-closed"]));
  });
});
