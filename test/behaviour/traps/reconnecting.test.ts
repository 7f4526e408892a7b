// Traps of a connection that must be replaced although Redis works: after a failover, an idle timeout, or a pause of
// the process. The last test is about a Cluster slot that stays in migration.
//
// A trap is a mistake that other rate limiters have made; test/README.md lists them by number. The tests use real
// servers, and a limit of 100 units that never refills. Timeouts are extended, so a busy machine causes no failure.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { Cluster, Redis } from "ioredis";
import { createClient } from "redis";
import { createLimiter, fixedWindow, type Store, slidingLog, type Warning } from "tidegate";
import { unwrapStore } from "tidegate/internal/service";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { extendTimeouts, patient } from "tidegate-test-support/patient";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import { startWatched } from "tidegate-test-support/sentinel";
import type { SharedTestStore } from "tidegate-test-support/stores";
import { beforeAll, describe, type TestContext, test, vi } from "vitest";
import { readLogin } from "../../../packages/tidegate/src/stores/redis/connection/connectors.ts";
import { followSentinels } from "../../../packages/tidegate/src/stores/redis/connection/sentinels.ts";
import { slotOf } from "../../../packages/tidegate/src/stores/redis/protocol/cluster-slot.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { createManualTimer } from "../../../packages/tidegate/test/support/manual-timer.ts";
import { redisKey } from "../../../packages/tidegate/test/support/redis-key.ts";
import { blockProcess } from "../store-faults/busy-start.ts";

beforeAll(extendTimeouts);

/** How often the store pings a Sentinel, and how long it waits for each answer. */
const HEARTBEAT_MS = 15_000;

const request = { policy: "api", key: "a" };

const POLICIES = patient({ api: { limits: [fixedWindow({ limit: 100, window: "36500d" })] } });

/** Opens a limiter that collects its warnings. `check` returns the source and the remaining units: "store 99". */
function open(context: TestContext, options: RedisStoreOptions) {
  const warnings: Warning[] = [];
  const limiter = createLimiter({
    store: redisStore(options),
    telemetry: {
      onWarning(warning) {
        // The servers of tests save nothing.
        if (!warning.code.endsWith("_PERSISTENT")) warnings.push(warning);
      },
    },
    policies: {
      ...POLICIES,
      log: { limits: [slidingLog({ limit: 9, window: "1h" })] },
    },
  });
  context.onTestFinished(() => limiter.close());
  const check = async (key = "a") => {
    const { source, remaining } = await limiter.check({ ...request, key });
    return `${source} ${remaining}`;
  };
  return { limiter, warnings, check };
}

/** Stops this process for a second, and until the servers have closed its connections. */
function freezeAndLoseConnections(servers: readonly RedisServer[]): void {
  // Another process closes them, because this one must not run its event loop meanwhile.
  const program = `for (const port of [${servers.map(({ port }) => port)}])
    net.connect(port, "127.0.0.1").end("CLIENT KILL TYPE normal\\r\\n").resume();`;
  execFileSync(process.execPath, ["--eval", program]);
  blockProcess(1_000);
}

/** Closes the connections of all other clients, as `timeout` does. */
const closeOthers = ({ client }: RedisServer) => client.call("CLIENT", "KILL", "TYPE", "normal");

/** Returns the promise that the checks of a store wait for while it connects, or undefined if they do not wait. */
function pendingConnection(store: Store) {
  return (unwrapStore(store) as SharedTestStore).remote.connecting();
}

async function assertHasSubscriber({ client }: Pick<RedisServer, "client">): Promise<void> {
  assert.match(String(await client.call("CLIENT", "LIST")), / sub=1 /);
}

/** Begins to move a slot to the next node, and never finishes. Each of three nodes has a third of the 16,384 slots. */
async function beginMigration(nodes: readonly RedisServer[], slot: number): Promise<void> {
  const owner = Math.floor((3 * slot) / 16_384);
  const from = nodes[owner]!.client;
  const to = nodes[(owner + 1) % 3]!.client;
  const fromId = String(await from.call("CLUSTER", "MYID"));
  await to.call("CLUSTER", "SETSLOT", slot, "IMPORTING", fromId);
  const toId = String(await to.call("CLUSTER", "MYID"));
  await from.call("CLUSTER", "SETSLOT", slot, "MIGRATING", toId);
}

describe("a connection that Redis has closed", { skip: withoutRedis }, () => {
  test("trap 37: a process that wakes counts its first check, with every client", {
    tags: "long",
  }, async (context) => {
    const [server, cluster] = await Promise.all([startRedis(), startRedisCluster()]);
    const ioredis = new Redis(server.port);
    const redis = await createClient({ url: server.url })
      .on("error", () => {})
      .connect();
    const limiters = [
      { url: server.url },
      { url: cluster.url },
      { client: ioredis },
      { client: redis },
    ].map((options, index) => open(context, { ...options, prefix: `p${index}` }));
    context.onTestFinished(async () => {
      ioredis.disconnect();
      redis.destroy();
      await Promise.all([server.stop(), cluster.stop()]);
    });

    for (const remaining of [99, 98, 97]) {
      // In the Cluster, these keys are on different nodes.
      const answers = await Promise.all(limiters.flatMap(({ check }) => [..."abcd"].map(check)));
      assert.deepEqual(answers, new Array(4 * limiters.length).fill(`store ${remaining}`));

      const isLastRound = remaining === 97;
      if (!isLastRound) freezeAndLoseConnections([server, ...cluster.nodes]);
    }

    assert.deepEqual(
      limiters.flatMap(({ warnings }) => warnings),
      [],
    );
  });

  test("checks do not wait for a client that reconnects late", async (context) => {
    const server = await startRedis();
    const client = new Redis({ port: server.port, retryStrategy: () => 60_000 });
    const store = redisStore({ client });
    const limiter = createLimiter({ store, policies: POLICIES, telemetry: { onWarning() {} } });
    context.onTestFinished(() => server.stop());
    context.onTestFinished(() => limiter.close().then(() => client.disconnect()));
    assert.equal((await limiter.check(request)).source, "store");

    await Promise.all([once(client, "reconnecting"), closeOthers(server)]);

    assert.equal(pendingConnection(store), undefined);
  });

  test("checks wait for one attempt of an application's Cluster", async (context) => {
    const cluster = await startRedisCluster();
    // The store would take a slow tick on a busy machine for a pause of the process, and add an attempt.
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() });
    let attempts = 0;
    const clusterRetryStrategy = () => {
      attempts += 1;
      return 200;
    };
    const client = new Cluster([cluster.nodes[0]!.port], { clusterRetryStrategy });
    client.on("error", () => {});
    const store = redisStore({ client });
    const limiter = createLimiter({ store, policies: POLICIES, telemetry: { onWarning() {} } });
    context.onTestFinished(() => limiter.close().then(() => client.disconnect()));
    assert.equal((await limiter.check(request)).source, "store");

    const firstRetry = new Promise((resolve) => client.once("reconnecting", resolve));
    const attemptsWhenChecksResume = firstRetry
      .then(() => pendingConnection(store))
      .then(() => attempts);
    await cluster.stop();

    // The first retry is planned when the connection is lost, and the second when that attempt has failed.
    assert.equal(await attemptsWhenChecksResume, 2);
  });
});

describe("Sentinels", { skip: withoutRedis }, () => {
  test("trap 36: the client leaves an old primary that still accepts writes", async (context) => {
    const { master, replica, sentinel, url, stop } = await startWatched(60_000);
    context.onTestFinished(stop);
    const { check, warnings } = open(context, { url });
    assert.equal(await check(), "store 99");

    // Wait until the store listens for failovers, and the replica has the count.
    await eventually(async () => {
      await assertHasSubscriber(sentinel);
      assert.equal((await replica.client.keys("*{api:a}")).length, 1);
    });

    // The Sentinel cannot demote the old primary or close its connections, however long this test takes.
    await master.client.call("ACL", "SETUSER", "default", "-slaveof", "-replicaof", "-client");
    await eventually(() => sentinel.client.call("SENTINEL", "FAILOVER", "main"));

    await eventually(() => assert.equal(warnings[0]?.code, "TIDEGATE_REDIS_FAILOVER"));
    assert.match(warnings[0]!.message, new RegExp(`:${master.port} to 127.0.0.1:${replica.port}`));

    // The old count goes on, and a new key is written only to the new primary.
    assert.equal(await check(), "store 98");
    assert.equal(await check("b"), "store 99");
    const counts = [master, replica].map(async ({ client }) => (await client.keys("*:b}")).length);
    const [onOldPrimary, onNewPrimary] = await Promise.all(counts);
    assert.deepEqual({ onOldPrimary, onNewPrimary }, { onOldPrimary: 0, onNewPrimary: 1 });

    // A client that may not subscribe would miss the next failover, and says so.
    await sentinel.client.call("ACL", "SETUSER", "default", "-subscribe");
    const withoutSubscription = open(context, { url });
    await eventually(() => assert.match(withoutSubscription.warnings[0]!.message, /\+subscribe/));
  });

  test("trap 51: a silent subscription is replaced within 30 s, with a warning", async (context) => {
    // Subscriptions and PING are the same on any Redis.
    const server = await startRedis();
    const proxy = await startFaultProxy({ target: server.port });
    const timer = createManualTimer(createManualClock());
    const client = new Redis({ lazyConnect: true });
    const address = readLogin(`redis+sentinel://127.0.0.1:${proxy.port}/main`, {});
    const warnings: string[] = [];
    context.onTestFinished(async () => {
      await Promise.all([proxy.stop(), server.stop()]);
    });
    context.onTestFinished(
      followSentinels(client, address, timer, ({ message }) => warnings.push(message)),
    );
    await eventually(() => assertHasSubscriber(server));

    // While its pings are answered, the subscription stays.
    for (const _ of [1, 2, 3]) {
      const ping = vi.spyOn(Redis.prototype, "ping");
      await timer.advanceMs(HEARTBEAT_MS);
      await ping.mock.results[0]!.value;
      ping.mockRestore();
    }
    assert.equal(proxy.accepted, 1);
    assert.deepEqual(warnings, []);

    // The next ping is sent after one heartbeat, and times out after another.
    await proxy.turn({ kind: "drop", percent: 100 });
    await timer.advanceMs(2 * HEARTBEAT_MS);
    assert.match(warnings.join(), /^No Sentinel has answered.*may be stale/);
    await timer.advanceMs(HEARTBEAT_MS);
    assert.equal(warnings.length, 1);

    await proxy.turn({ kind: "pass" });
    await eventually(() => assert.equal(proxy.accepted, 2));
    await eventually(() => assertHasSubscriber(server));
  });

  test("trap 36: an ioredis client that would miss a failover causes a warning", (context) => {
    for (const failoverDetector of [false, true]) {
      const sentinels = [{ host: "127.0.0.1", port: 1 }];
      const client = new Redis({ sentinels, name: "main", lazyConnect: true, failoverDetector });
      assert.deepEqual(
        open(context, { client }).warnings.map(({ code }) => code),
        failoverDetector ? [] : ["TIDEGATE_REDIS_MISSES_FAILOVERS"],
      );
    }
  });
});

test("a slot that stays in migration is the reason in the log", {
  tags: "long",
  skip: withoutRedis,
}, async (context) => {
  const cluster = await startRedisCluster();
  context.onTestFinished(() => cluster.stop());
  const { limiter, warnings } = open(context, { url: cluster.url });

  await beginMigration(cluster.nodes, slotOf(redisKey("tidegate", "log", "a")));

  const decision = await limiter.check({ policy: "log", key: "a" });

  assert.equal(decision.source, "fail-open");
  const { code, message } = await eventually(() => warnings[0] ?? assert.fail("no warning"));
  assert.equal(code, "TIDEGATE_STORE_FAILED");
  assert.match(message, /slot is moving.*TRYAGAIN/);
});
