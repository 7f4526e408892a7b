// A Redis that cannot be reached, hangs or fails over: every call settles within its timeout, the queue is bounded, and
// calls that timed out do not run later. The tests use real servers, Clusters and Sentinels, which SIGSTOP freezes and
// SIGCONT thaws. Most limiters have no failure policy, so the errors of the store reach the caller. Their limit never
// refills, so `LIMIT - remaining` is what Redis has charged.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { Redis } from "ioredis";
import { createClientPool, createSentinel } from "redis";
import { createLimiter, fixedWindow, type Limiter } from "tidegate";
import { type InternalTelemetry, wrapStore } from "tidegate/internal";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { extendTimeouts, unhurried } from "tidegate-test-support/patient";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { protocolOf } from "tidegate-test-support/stores";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { afterAll, describe, test } from "vitest";
import { bareStore } from "../../../packages/tidegate/test/support/bare-store.ts";
import { heapUsed } from "../../../packages/tidegate/test/support/heap-used.ts";
import { slotOfKey } from "../../../packages/tidegate/test/support/redis-key.ts";

const needsRedis = { skip: withoutRedis };
const LIMIT = 1_000_000;
const limits = [fixedWindow({ limit: LIMIT, window: "36500d" })];
const policies = { api: { limits, timeout: "1s" } };
/** The timeout is one second; the rest is for a busy machine. */
const DEADLINE_MS = 2_500;
const MAX_GROWTH_BYTES = 6e6;

const STEP_MS = 50;
/** The time for which this process could run its timers. A stall of any length counts as one step. */
let runningMs = 0;
// biome-ignore lint/style/noRestrictedGlobals: it measures the real timers, and nothing waits for it.
const stepTimer = setInterval(() => (runningMs += STEP_MS), STEP_MS).unref();
afterAll(() => clearInterval(stepTimer));

const freeze = ({ pid }: RedisServer) => process.kill(pid, "SIGSTOP");
const thaw = ({ pid }: RedisServer) => process.kill(pid, "SIGCONT");
const codeOf = (error: { code?: string }) => error.code;

/** Opens a limiter without a failure policy. */
const openBare = (store: RedisStoreOptions): Limiter =>
  createLimiter({ store: wrapStore(bareStore(protocolOf(redisStore(store)))), policies });

/** Asserts that `work` rejects with STORE_UNAVAILABLE and this message within `withinMs`. */
async function rejectsWithin(work: Promise<unknown>, message: RegExp, withinMs = DEADLINE_MS) {
  const started = runningMs;
  await assert.rejects(work, (error: Error & { code?: string }) => {
    assert.equal(error.code, "STORE_UNAVAILABLE", String(error));
    assert.match(error.message, message);
    return true;
  });
  assertWithin(started, withinMs);
}

function assertWithin(started: number, withinMs = DEADLINE_MS): void {
  const took = runningMs - started;
  assert.ok(took < withinMs, `it took ${took} ms of ${withinMs}`);
}

async function closesInTime(limiter: Limiter): Promise<void> {
  const started = runningMs;
  await limiter.close();
  assertWithin(started);
}

const check = (limiter: Limiter, key = "a", cost = 1) =>
  limiter.check({ policy: "api", key, cost });

/** Opens a port that leads to one server and later to another, like a host name when DNS changes. */
async function startForwarder(target: number) {
  let port = target;
  const sockets = new Set<Socket>();
  const server: Server = createServer((socket) => {
    const other = connect(port, "127.0.0.1");
    for (const end of [socket, other]) {
      sockets.add(end);
      end.on("error", () => {});
      end.on("close", () => {
        sockets.delete(end);
        socket.destroy();
        other.destroy();
      });
    }
    socket.pipe(other).pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address() as AddressInfo;
  return {
    url: `redis://127.0.0.1:${address.port}`,
    leadTo: (next: number) => {
      port = next;
    },
    stop: () => {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}

async function startSentinel(master: RedisServer) {
  const configuration = `${temporaryFolder("sentinel")}/sentinel.conf`;
  writeFileSync(configuration, `sentinel monitor main 127.0.0.1 ${master.port} 1\n`);
  const server = await startRedis({ first: [configuration, "--sentinel"] });
  return { ...server, url: `redis+sentinel://127.0.0.1:${server.port}/main` };
}

describe("a Redis that cannot be reached", needsRedis, () => {
  for (const kind of ["redis://", "redis+cluster://", "redis+sentinel://"]) {
    test(`${kind} rejects in time, and closes in time`, async () => {
      const name = kind === "redis+sentinel://" ? "/main" : "";
      const limiter = openBare({ url: `${kind}127.0.0.1:${await freePort()}${name}` });

      const asked = [check(limiter), limiter.ping(), limiter.reset({ policy: "api", key: "a" })];
      await Promise.all(asked.map((work) => rejectsWithin(work, /no connection \(/)));

      const checkDuringClose = rejectsWithin(check(limiter), /no connection/);
      await closesInTime(limiter);
      await checkDuringClose;
    });
  }
});

describe("a Redis that hangs", needsRedis, () => {
  test("under load: rejects in time, frees its memory, and runs fewer than half of the checks later", {
    tags: "long",
  }, async () => {
    const server = await startRedis();
    const limiter = openBare({ url: server.url });
    await unhurried(() => check(limiter));

    freeze(server);
    // The first load fills reusable memory, the second shows whether it grows. Keeping its checks would take 13 MB.
    const warmUp = await sendLoad(limiter, { perSecond: 30_000, forMs: 1_000 });
    const before = heapUsed();
    const measured = await sendLoad(limiter, { perSecond: 30_000, forMs: 2_000 });
    // The test runner tracks every promise, and frees settled ones a little later.
    await eventually(() => {
      const grown = heapUsed() - before;
      assert.ok(grown < MAX_GROWTH_BYTES, `the heap grew by ${grown} bytes`);
    }, 5_000);

    thaw(server);
    // Wait until Redis has read the rest of the closed connections. Only ours and the limiter's may remain.
    await eventually(async () => {
      assert.match(await server.client.info("clients"), /connected_clients:[12]\r/);
    });
    const { remaining } = await eventually(() =>
      limiter.peek({ policy: "api", key: "a", cost: 0 }),
    );

    // The check before the hang took one unit.
    const charged = LIMIT - 1 - remaining;
    const asked = warmUp.asked + measured.asked;
    const slowestMs = Math.max(warmUp.slowestMs, measured.slowestMs);
    assert.ok(slowestMs < DEADLINE_MS, `${slowestMs} ms`);
    assert.ok(charged < asked / 2, `${charged} of ${asked} were charged`);

    await limiter.close();
    await server.stop();
  });

  test("checks beyond 100,000 waiting ones are rejected at once", { tags: "long" }, async () => {
    const server = await startRedis();
    const limiter = openBare({ url: server.url });
    await unhurried(() => check(limiter));

    freeze(server);
    const waiting = Array.from({ length: 100_000 }, () => check(limiter).catch(codeOf));
    await assert.rejects(check(limiter), /overloaded: calls are arriving faster/);
    assert.deepEqual(new Set(await Promise.all(waiting)), new Set(["STORE_UNAVAILABLE"]));

    thaw(server);
    assert.equal((await eventually(() => check(limiter))).allowed, true);
    await limiter.close();
    await server.stop();
  });

  test("a limiter created during the hang rejects and closes in time", async () => {
    const server = await startRedis();
    freeze(server);

    const limiter = openBare({ url: server.url });
    await rejectsWithin(check(limiter), /no connection (within 1000 ms|\(no data for 1000 ms)/);

    const checkDuringClose = rejectsWithin(check(limiter), /no (connection|answer)/);
    await closesInTime(limiter);
    await checkDuringClose;

    thaw(server);
    assert.equal(await eventually(() => server.client.dbsize()), 0);
    await server.stop();
  });

  test("one master of a Cluster: only its keys reject, in time, and they recover", async () => {
    // The other masters must not declare the Cluster down, however long the test takes.
    const cluster = await startRedisCluster(() => ["--cluster-node-timeout", "60000"]);
    const [hung] = cluster.nodes;
    const unusedLimiter = openBare({ url: cluster.url });
    const limiter = openBare({ url: cluster.url });
    const keys = Array.from({ length: 40 }, (_, index) => `k${index}`);
    await unhurried(() => Promise.all(keys.map((key) => check(limiter, key))));
    // Each master has a third of the 16,384 slots.
    const hungKey = keys.find((key) => slotOfKey("api", key) < 5_461)!;
    const healthyKey = keys.find((key) => slotOfKey("api", key) > 10_923)!;

    freeze(hung!);
    await rejectsWithin(check(limiter, hungKey), /no (answer|connection)/);
    assert.equal((await unhurried(() => check(limiter, healthyKey))).allowed, true);

    // The timeout has closed the connection. So the check of 1,000 units waits for a new one, and must never be sent.
    // The unused limiter may still have a connection.
    await Promise.all([
      rejectsWithin(check(limiter, hungKey, 1_000), /no (answer|connection)/),
      rejectsWithin(check(unusedLimiter, hungKey), /no (answer|connection)/),
    ]);
    await closesInTime(unusedLimiter);

    thaw(hung!);
    // Without a cost, because an attempt that times out may still be charged.
    const { remaining } = await eventually(() => check(limiter, hungKey, 0));
    // Three units at most: the first check, and the two that were sent to the frozen master.
    assert.ok(
      remaining >= LIMIT - 3,
      `${LIMIT - remaining} taken: checks that had timed out were sent`,
    );
    await closesInTime(limiter);
    await cluster.stop();
  });

  test("a master behind Sentinels: rejects in time, and recovers", async () => {
    const master = await startRedis();
    const sentinel = await startSentinel(master);
    const limiter = openBare({ url: sentinel.url });
    await eventually(() => check(limiter));

    freeze(master);
    await rejectsWithin(check(limiter), /no answer within .*1000 ms|no connection/);

    thaw(master);
    // Three units at most: the checks before, during and after the hang.
    assert.ok((await eventually(() => check(limiter))).remaining >= LIMIT - 3);
    await closesInTime(limiter);
    await sentinel.stop();
    await master.stop();
  });

  test("close() does not wait for an application's client that never responds", async () => {
    const server = await startRedis();
    const client = new Redis(server.url);
    // Not a bare store, which has no timeout: close() waits until the check has its answer.
    const limiter = createLimiter({ store: redisStore({ client }), policies: { api: { limits } } });
    await check(limiter);

    freeze(server);
    const asked = check(limiter);
    await closesInTime(limiter);

    client.disconnect();
    thaw(server);
    await asked;
    await server.stop();
  });
});

/** Sends checks at a steady rate without waiting for responses, then waits for all of them. */
async function sendLoad(limiter: Limiter, rate: { perSecond: number; forMs: number }) {
  const started = performance.now();
  let asked = 0;
  let waiting = 0;
  let slowestMs = 0;
  let now = performance.now();
  while (now - started <= rate.forMs || waiting > 0) {
    const elapsedMs = now - started;
    const due = elapsedMs > rate.forMs ? asked : (elapsedMs * rate.perSecond) / 1_000;
    for (; asked < due; asked += 1) {
      waiting += 1;
      const askedMs = runningMs;
      const settle = () => {
        waiting -= 1;
        slowestMs = Math.max(slowestMs, runningMs - askedMs);
      };
      check(limiter).then(settle, settle);
    }
    await new Promise((resolve) => setImmediate(resolve));
    now = performance.now();
  }
  return { asked, slowestMs };
}

describe("a replica", needsRedis, () => {
  test("a check that it rejected is not retried on the new master", async () => {
    const [oldMaster, newMaster] = await Promise.all([startRedis(), startRedis()]);
    const host = await startForwarder(oldMaster.port);
    const limiter = openBare({ url: host.url });
    // Unlike a ping, a check ends only after the test for shards, which would otherwise meet the replica first.
    await check(limiter, "other");

    await oldMaster.client.call("REPLICAOF", "127.0.0.1", String(newMaster.port));
    host.leadTo(newMaster.port);
    await rejectsWithin(check(limiter), /READONLY/);

    const { remaining } = await eventually(() => check(limiter));
    assert.equal(remaining, LIMIT - 1);

    await limiter.close();
    host.stop();
    await Promise.all([oldMaster.stop(), newMaster.stop()]);
  });
});

describe("order", needsRedis, () => {
  test("a reset runs in call order with checks, also if Redis has lost the scripts", async (t) => {
    t.onTestFinished(extendTimeouts());
    const server = await startRedis();
    const limiter = openBare({ url: server.url });
    await limiter.ping();
    await server.client.script("FLUSH");
    await assertOrder(limiter, { rounds: 1 });
    await limiter.close();
    await server.stop();
  });

  test("a reset runs in call order over a pool of connections", async (t) => {
    t.onTestFinished(extendTimeouts());
    const server = await startRedis();
    const client = createClientPool({ url: server.url }, { minimum: 4 });
    await client.connect();
    const limiter = openBare({ client });
    await assertOrder(limiter, { rounds: 20 });
    await limiter.close();
    client.destroy();
    await server.stop();
  });

  /** Sends checks and resets at once. A check has room only if the reset before it has run first. */
  async function assertOrder(limiter: Limiter, { rounds }: { rounds: number }): Promise<void> {
    const reset = () => limiter.reset({ policy: "api", key: "a" });
    for (let round = 0; round < rounds; round += 1) {
      const [first, , second, , third] = await Promise.all([
        check(limiter, "a", LIMIT),
        reset(),
        check(limiter, "a", LIMIT),
        reset(),
        check(limiter, "a", 1),
      ]);
      assert.equal(first.allowed, true);
      assert.equal(second.allowed, true);
      assert.equal(third.remaining, LIMIT - 1);
      await reset();
    }
  }
});

describe("a store", needsRedis, () => {
  test("serves another limiter after the last one was closed, with a url or a client", async () => {
    const server = await startRedis();
    for (const store of [redisStore({ url: server.url }), redisStore({ client: server.client })]) {
      await createLimiter({ store, policies }).close();
      const limiter = createLimiter({ store, policies });
      await eventually(async () => assert.equal((await check(limiter)).source, "store")).finally(
        () => limiter.close(),
      );
    }
    await server.stop();
  });

  test("reports to the telemetry of each open limiter once", async (t) => {
    t.onTestFinished(extendTimeouts());
    const server = await startRedis();
    const store = redisStore({ client: server.client });
    const reportedTo: string[] = [];
    const telemetry = (name: string): InternalTelemetry => ({
      // The first call fails, because Redis does not have the script yet.
      storeCalled: (_operation, status) => status === "ok" && reportedTo.push(name),
    });
    const shared = telemetry("shared");
    const first = createLimiter({ store, policies, telemetry: telemetry("first") });
    const second = createLimiter({ store, policies, telemetry: shared });
    const third = createLimiter({ store, policies, telemetry: shared });

    await first.ping();
    await first.close();
    await second.ping();
    await second.close();
    await third.ping();

    // The first ping reaches both telemetries, and each later one only the shared one.
    assert.deepEqual(reportedTo, ["first", "shared", "shared", "shared"]);
    await third.close();
    await server.stop();
  });

  test("for one server of a Cluster names the remedy", { tags: "long" }, async (t) => {
    t.onTestFinished(extendTimeouts());
    const cluster = await startRedisCluster();
    const limiters = cluster.nodes.map((node) => openBare({ url: node.url }));

    const asked = limiters.map((limiter) => check(limiter).catch((error: Error) => error.message));
    const messages = (await Promise.all(asked)).filter((answer) => typeof answer === "string");
    // Only one of the three servers has the slot of the key.
    assert.ok(messages.length >= 2);

    const crossSlotLimiter = openBare({ url: cluster.nodes[0]!.url });
    const keys = ["a", "b", "c"].map((key) => ({ policy: "api", key }));
    messages.push(
      await crossSlotLimiter.checkEach(keys).then(String, (error: Error) => error.message),
    );

    for (const message of messages) {
      assert.match(
        message,
        /use a redis\+cluster:\/\/ URL or a Cluster client \((MOVED|CROSSSLOT)/,
      );
    }
    await Promise.all([...limiters, crossSlotLimiter].map((limiter) => limiter.close()));
    await cluster.stop();
  });

  test("accepts a Sentinel client of redis", async (t) => {
    t.onTestFinished(extendTimeouts());
    const master = await startRedis();
    const sentinel = await startSentinel(master);
    const sentinelRootNodes = [{ host: "127.0.0.1", port: sentinel.port }];
    const client = createSentinel({ name: "main", sentinelRootNodes });
    client.on("error", () => {});
    await eventually(() => client.connect());
    const limiter = openBare({ client });

    assert.equal((await check(limiter)).remaining, LIMIT - 1);
    await limiter.close();
    await client.close();
    await sentinel.stop();
    await master.stop();
  });
});
