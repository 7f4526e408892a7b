// An application's own ioredis client works as a store: with each option that changes how it sends a command or reads a
// reply, behind wrappers, and when a reply is lost. The tests are a function, so that they can run on several versions
// of ioredis. They share a server and a Cluster of three nodes, and each has its own keys, mostly with 3 units.

import assert from "node:assert/strict";
import type * as Ioredis from "ioredis";
import { createLimiter, type PolicyOptions, slidingWindow, tokenBucket } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { patiently } from "tidegate-test-support/patient-policies";
import {
  type RedisCluster,
  type RedisServer,
  startRedis,
  startRedisCluster,
} from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, type TestContext, test, vi } from "vitest";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";

const OPTIONS = [
  {},
  { enableAutoPipelining: true },
  { stringNumbers: true },
  { protocol: 2 as const },
  { keyPrefix: "app:" },
  { keyPrefix: "app:", enableAutoPipelining: true },
];

type Options = (typeof OPTIONS)[number];

const SLOT_COUNT = 16_384;
const bucket = tokenBucket({ capacity: 3, refill: "7/d" });

/** Wraps a client in a Proxy, as modules do that connect on first use. */
function wrapInProxy(client: Ioredis.Redis): Ioredis.Redis {
  return new Proxy({} as Ioredis.Redis, {
    get(_, name) {
      const member = Reflect.get(client, name);
      return typeof member === "function" ? member.bind(client) : member;
    },
  });
}

function withAsyncMethods(client: Ioredis.Redis): Ioredis.Redis {
  return new Proxy(client, {
    get(_, name) {
      const member = Reflect.get(client, name);
      if (typeof member !== "function") return member;
      return async (...args: unknown[]) => member.apply(client, args);
    },
  });
}

/** Starts a proxy that can lose the reply to the next command with a key, by cutting the connection. */
async function startCuttingProxy(t: TestContext, server: RedisServer, key: string) {
  let isArmed = false;
  let timesSent = 0;
  const proxy = await startFaultProxy({
    target: server.port,
    heard(piece: Buffer) {
      const hasKey = piece.includes(key);
      if (hasKey) timesSent += 1;
      const isCut = isArmed && hasKey && timesSent === 1;
      void proxy.turn({ kind: isCut ? "cut" : "pass" });
    },
  });
  t.onTestFinished(() => proxy.stop());

  return {
    port: proxy.port,
    loseNextReply() {
      isArmed = true;
      timesSent = 0;
    },
    /** The commands with the key since loseNextReply(). */
    countSent: () => timesSent,
  };
}

/** Declares the tests, within a `describe`. @param load returns a version of ioredis. */
export function ioredisOptions(
  load: () => Promise<Pick<typeof Ioredis, "Cluster" | "Redis">>,
): void {
  let Redis: typeof Ioredis.Redis;
  let Cluster: typeof Ioredis.Cluster;
  let redis: RedisServer;
  let cluster: RedisCluster;
  beforeAll(extendTimeouts);
  beforeAll(async () => {
    ({ Redis, Cluster } = await load());
    [redis, cluster] = await Promise.all([startRedis(), startRedisCluster()]);
  });
  afterAll(() => Promise.all([redis.stop(), cluster.stop()]));

  function open(
    t: TestContext,
    client: Ioredis.Redis | Ioredis.Cluster,
    api: PolicyOptions,
    { maxBatch = 128 } = {},
  ) {
    const limiter = createLimiter({
      store: redisStore({ client, maxBatch }),
      policies: { api: patiently(api) },
      telemetry: { onWarning() {} },
    });
    t.onTestFinished(() => limiter.close().then(() => client.disconnect()));
    return limiter;
  }

  const requestsOf = (t: TestContext, length: number) =>
    Array.from({ length }, (_, index) => ({ policy: "api", key: `${t.task.name}:${index}` }));
  const requestOf = (t: TestContext) => requestsOf(t, 1)[0]!;

  const addressOf = ({ port }: RedisServer) => ({ host: "127.0.0.1", port });

  /** Returns the slot of a key, its node, and another node. */
  function placeOf(key: string) {
    const slot = slotOf(redisKey("tidegate", "api", key));
    const place = Math.floor((3 * slot) / SLOT_COUNT);
    return { slot, owner: cluster.nodes[place]!, other: cluster.nodes[(place + 1) % 3]! };
  }

  /** Returns a Cluster that reaches one of its nodes through a proxy. */
  function clusterThrough(node: RedisServer, port: number, options = {}) {
    const natMap = { [`127.0.0.1:${node.port}`]: { host: "127.0.0.1", port } };
    return new Cluster([{ host: "127.0.0.1", port }], { ...options, natMap });
  }

  const topologies = {
    "a server": (options: Options) => ({
      servers: [redis],
      client: new Redis({ ...addressOf(redis), ...options }),
    }),
    "a Cluster": (options: Options) => ({
      servers: cluster.nodes,
      client: new Cluster(cluster.nodes.map(addressOf), { ...options, redisOptions: options }),
    }),
  };
  for (const options of OPTIONS) {
    for (const [topology, connect] of Object.entries(topologies)) {
      test(`${topology} counts exactly with ${JSON.stringify(options)}`, async (t) => {
        const { servers, client } = connect(options);
        const limiter = open(t, client, { limits: [bucket] });
        const requests = requestsOf(t, 30);
        const checkEach = async (remaining: number) => {
          for (const decision of await limiter.checkEach(requests))
            assert.partialDeepStrictEqual(decision, { source: "store", allowed: true, remaining });
        };

        const readRedirections = async () => {
          const stats = await Promise.all(servers.map(({ client }) => client.info("errorstats")));
          return stats.map((text) => /errorstat_MOVED:count=\d+/.exec(text)?.[0]);
        };

        const before = await readRedirections();
        await checkEach(2);
        const names = await Promise.all(servers.map(({ client }) => client.keys("*")));
        const name = redisKey(`${options.keyPrefix ?? ""}tidegate`, "api", requests[0]!.key);
        assert.ok(names.flat().includes(name), name);
        // No call was redirected, unless `stringNumbers` makes ioredis lose its slots.
        // ioredis 6.0.0 then compares slot numbers as strings, and skips a range such as "8192" to "16383".
        if (!options.stringNumbers) assert.deepEqual(await readRedirections(), before);

        await Promise.all(servers.map((server) => server.client.script("FLUSH")));
        await checkEach(1);
        await checkEach(0);

        // The answer for a blocked key has a string among its numbers.
        await limiter.block(requests[0]!, "1000d");
        const blocked = await limiter.peek(requests[0]!);
        assert.partialDeepStrictEqual(blocked, { source: "store", limitName: "blocked" });
      });
    }
  }

  for (const enableAutoPipelining of [true, false]) {
    const where = enableAutoPipelining ? "the Cluster and its nodes" : "the nodes";
    test(`checks follow a moving slot with automatic pipelines on ${where}`, async (t) => {
      const request = requestOf(t);
      const { slot, owner, other } = placeOf(request.key);
      const proxy = await startFaultProxy({ target: other.port });
      t.onTestFinished(() => proxy.stop());
      const redisOptions = { enableAutoPipelining: true };
      const client = clusterThrough(other, proxy.port, { enableAutoPipelining, redisOptions });
      const limits = [tokenBucket({ capacity: 1_000, refill: "1/d" })];
      const limiter = open(t, client, { limits }, { maxBatch: 1 });
      await limiter.ping();

      const setSlot = async (node: RedisServer, state: string, peer: RedisServer) =>
        node.client.call("CLUSTER", "SETSLOT", slot, state, await peer.client.cluster("MYID"));
      await setSlot(other, "IMPORTING", owner);
      await setSlot(owner, "MIGRATING", other);

      // Each check is a call of its own. The new node takes it only directly after its own ASKING command.
      const checks = Array.from({ length: 50 }, () => limiter.check(request));
      const answers = (await Promise.all(checks)).map(
        ({ source, remaining }) => `${source} ${remaining}`,
      );
      // ioredis does not catch the errors of its own ASKING, so that must be answered before the client disconnects.
      await Promise.all(client.nodes().map((node) => node.ping()));
      for (const node of [owner, other]) await node.client.cluster("SETSLOT", slot, "STABLE");

      assert.deepEqual(
        answers.sort(),
        answers.map((_, index) => `store ${1_000 - 50 + index}`),
      );
    });
  }

  test("a Cluster whose methods use private fields answers", async (t) => {
    class Counted extends Cluster {
      #calls = 0;
      override call(...args: unknown[]) {
        this.#calls += 1;
        return super.call(...(args as [string]));
      }
    }
    const client = new Counted([{ host: "127.0.0.1", port: cluster.nodes[0]!.port }]);
    const { source } = await open(t, client, { limits: [bucket] }).check(requestOf(t));
    assert.equal(source, "store");
  });

  test("a wrapper whose methods are all asynchronous answers", async (t) => {
    const client = withAsyncMethods(new Redis(redis.port));
    const { source } = await open(t, client, { limits: [bucket] }).check(requestOf(t));
    assert.equal(source, "store");
  });

  test("`reconnectOnError` may repeat a check that Redis has rejected", async (t) => {
    const reconnectOnError = ({ message }: Error) => {
      if (!message.includes("READONLY")) return false;
      void redis.client.replicaof("NO", "ONE");
      // For ioredis, 2 means to reconnect and send the command again.
      return 2 as const;
    };
    const client = new Redis({ port: redis.port, reconnectOnError });
    const limiter = open(t, client, { limits: [bucket] });
    const request = requestOf(t);
    await limiter.check(request);

    // As a replica, Redis rejects writes with READONLY.
    await redis.client.replicaof("127.0.0.1", 1);

    assert.partialDeepStrictEqual(await limiter.check(request), { source: "store", remaining: 1 });
  });

  const routes = [
    { name: "a server", isCluster: false, isWrapped: false },
    { name: "a wrapped client", isCluster: false, isWrapped: true },
    { name: "a Cluster", isCluster: true, isWrapped: false },
  ];
  for (const { name, isCluster, isWrapped } of routes) {
    test(`${name} with default options charges a check once if its reply is lost`, async (t) => {
      const request = requestOf(t);
      const server = isCluster ? placeOf(request.key).owner : redis;
      const proxy = await startCuttingProxy(t, server, request.key);
      const client = isCluster ? clusterThrough(server, proxy.port) : new Redis(proxy.port);
      const given = isWrapped ? wrapInProxy(client as Ioredis.Redis) : client;
      const limiter = open(t, given, { limits: [bucket] });

      assert.equal((await limiter.check(request)).remaining, 2);

      proxy.loseNextReply();
      const { source } = await limiter.check(request);
      const { remaining } = await eventually(async () => {
        const decision = await limiter.peek(request);
        assert.equal(decision.source, "store");
        return decision;
      });
      assert.deepEqual({ source, remaining }, { source: "fail-closed", remaining: 1 });

      // The application's own commands are still sent again.
      proxy.loseNextReply();
      assert.equal(await client.exists(`{api:${request.key}}`), 0);
      assert.ok(proxy.countSent() >= 2, "the command was sent twice");
    });
  }

  test("a client that is connected already loads the script before the first check", async (t) => {
    await redis.client.script("FLUSH");
    const pieces: Buffer[] = [];
    const heard = (piece: Buffer) => void pieces.push(piece);
    const proxy = await startFaultProxy({ target: redis.port, heard });
    t.onTestFinished(() => proxy.stop());
    const client = new Redis(proxy.port);
    await client.ping();

    const limiter = open(t, client, { limits: [bucket] });
    const request = requestOf(t);

    assert.equal((await limiter.check(request)).source, "store");
    // The check is sent only once, so the script's long text does not count against its timeout.
    const timesSent = Buffer.concat(pieces).toString().split(request.key).length - 1;
    assert.equal(timesSent, 1);
  });

  test("the reply to plain checks is one binary string, not a list of numbers", async (t) => {
    const client = new Redis(redis.url);
    const limiter = open(t, client, { limits: [bucket] });
    const sent = vi.spyOn(client, "sendCommand");

    await limiter.check(requestOf(t));

    // Find the script call whose first key is ours.
    const index = sent.mock.calls.findLastIndex(([command]) =>
      `${command.args[2]}`.includes(t.task.name),
    );
    assert.ok(Buffer.isBuffer(await sent.mock.results[index]!.value));
  });

  test("a reply with more numbers than Lua can put into one binary string is still read", async (t) => {
    const limits = Array.from({ length: 8 }, (_, index) => {
      return slidingWindow({ limit: 5, window: `${index + 1}d` });
    });
    const limiter = open(t, new Redis(redis.url), { limits }, { maxBatch: 1_000 });

    for (const decision of await limiter.checkEach(requestsOf(t, 400)))
      assert.partialDeepStrictEqual(decision, { source: "store", remaining: 4 });
  });
}
