// A Redis that cannot be reached, hangs or fails over: every call settles within its timeout, its memory is freed, and
// calls that timed out do not run later. The tests use real servers, Clusters and Sentinels, which SIGSTOP freezes and
// SIGCONT thaws. Most limiters have no failure policy, so the errors of the store reach the caller. Their limit never
// refills, so `LIMIT - remaining` is what Redis has charged.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { Redis } from "ioredis";
import { createLimiter, type Limiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import { unhurried } from "tidegate-test-support/timeouts";
import { afterAll, describe, onTestFinished, test } from "vitest";
import { heapUsed } from "../../../packages/tidegate/test/support/heap-used.ts";
import { slotOfKey } from "../../../packages/tidegate/test/support/redis-key.ts";
import {
  check,
  LIMIT,
  limits,
  openBare,
  openBareForTest,
  startCluster,
  startSentinel,
  startServer,
} from "./bare-redis.ts";

const needsRedis = { skip: withoutRedis };
/** The timeout is one second; the rest is for a busy machine. */
const DEADLINE_MS = 2_500;
/** Keeping the checks of a burst would take over 4 MB. */
const BURST_CHECKS = 20_000;
const MAX_GROWTH_BYTES = 2e6;

const STEP_MS = 50;
let steps = 0;
// biome-ignore lint/style/noRestrictedGlobals: it measures the real timers, and nothing waits for it.
const stepTimer = setInterval(() => (steps += 1), STEP_MS).unref();
afterAll(() => clearInterval(stepTimer));

/** Returns a function that reads the time since now. A stall of the process, however long, counts as one step. */
function startStopwatch(): () => number {
  const firstStep = steps;
  return () => (steps - firstStep) * STEP_MS;
}

const freeze = ({ pid }: RedisServer) => process.kill(pid, "SIGSTOP");
const thaw = ({ pid }: RedisServer) => process.kill(pid, "SIGCONT");
const codeOf = (error: { code?: string }) => error.code;

async function assertInTime(work: () => Promise<unknown>): Promise<void> {
  const elapsedMs = startStopwatch();
  await work();
  assert.ok(elapsedMs() < DEADLINE_MS, `it took ${elapsedMs()} ms of ${DEADLINE_MS}`);
}

const rejectsWithin = (work: Promise<unknown>, message: RegExp) =>
  assertInTime(() => assert.rejects(work, { code: "STORE_UNAVAILABLE", message }));

const closesInTime = (limiter: Limiter) => assertInTime(() => limiter.close());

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
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = server.address() as AddressInfo;
  return {
    url: `redis://127.0.0.1:${address.port}`,
    leadTo: (next: number) => {
      port = next;
    },
  };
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
  test("frees the memory of checks that time out, and never runs those that it had not sent", {
    tags: "release",
  }, async () => {
    const server = await startServer();
    const limiter = openBareForTest({ url: server.url });
    await unhurried(() => check(limiter));

    freeze(server);
    // The first burst fills reusable memory, and costs the connection. The second shows whether the memory grows.
    await sendBurst(limiter, "sent");
    const before = heapUsed();
    await sendBurst(limiter, "unsent");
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
    const { remaining } = await eventually(() => check(limiter, "unsent", { cost: 0 }));
    assert.equal(remaining, LIMIT);
  });

  test("a limiter created during the hang rejects and closes in time", async () => {
    const server = await startServer();
    freeze(server);

    const limiter = openBare({ url: server.url });
    await rejectsWithin(check(limiter), /no connection (within 1000 ms|\(no data for 1000 ms)/);

    const checkDuringClose = rejectsWithin(check(limiter), /no (connection|answer)/);
    await closesInTime(limiter);
    await checkDuringClose;

    thaw(server);
    assert.equal(await eventually(() => server.client.dbsize()), 0);
  });

  test("one master of a Cluster: only its keys reject, in time, and they recover", async () => {
    // The other masters must not declare the Cluster down, however long the test takes.
    const cluster = await startCluster(["--cluster-node-timeout", "60000"]);
    const [hung] = cluster.nodes;
    const idleLimiter = openBare({ url: cluster.url });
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
    // The limiter that has been idle so far may still have a connection.
    await Promise.all([
      rejectsWithin(check(limiter, hungKey, { cost: 1_000 }), /no (answer|connection)/),
      rejectsWithin(check(idleLimiter, hungKey), /no (answer|connection)/),
    ]);
    await closesInTime(idleLimiter);

    thaw(hung!);
    // Without a cost, because an attempt that times out may still be charged.
    const { remaining } = await eventually(() => check(limiter, hungKey, { cost: 0 }));
    // Three units at most: the first check, and the two that were sent to the frozen master.
    assert.ok(
      remaining >= LIMIT - 3,
      `${LIMIT - remaining} taken: checks that had timed out were sent`,
    );
    await closesInTime(limiter);
  });

  test("a master behind Sentinels: rejects in time, and recovers", async () => {
    const master = await startServer();
    const sentinel = await startSentinel(master);
    const limiter = openBare({ url: sentinel.url });
    await eventually(() => check(limiter));

    freeze(master);
    await rejectsWithin(check(limiter), /no answer within .*1000 ms|no connection/);

    thaw(master);
    // Three units at most: the checks before, during and after the hang.
    assert.ok((await eventually(() => check(limiter))).remaining >= LIMIT - 3);
    await closesInTime(limiter);
  });

  test("close() does not wait for an application's client that never responds", async () => {
    const server = await startServer();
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
  });
});

/** Sends many checks at once, all of which must reject. */
async function sendBurst(limiter: Limiter, key: string): Promise<void> {
  const checks = Array.from({ length: BURST_CHECKS }, () => check(limiter, key).catch(codeOf));
  await assertInTime(async () => {
    assert.deepEqual(new Set(await Promise.all(checks)), new Set(["STORE_UNAVAILABLE"]));
  });
}

describe("a master that has become a replica", needsRedis, () => {
  test("a check that it rejected is not retried on the new master", async () => {
    const [oldMaster, newMaster] = await Promise.all([startServer(), startServer()]);
    const host = await startForwarder(oldMaster.port);
    const limiter = openBareForTest({ url: host.url });
    // At its start the store probes whether the server has shards. A check waits for that probe, unlike a ping.
    await check(limiter, "other");

    await oldMaster.client.call("REPLICAOF", "127.0.0.1", String(newMaster.port));
    host.leadTo(newMaster.port);
    await rejectsWithin(check(limiter), /READONLY/);

    const { remaining } = await eventually(() => check(limiter));
    assert.equal(remaining, LIMIT - 1);
  });
});
