// Redis may close a connection although it works, for example after an idle timeout. If a limiter took that for an
// outage, it would leave requests uncounted (trap 37 of test/README.md). So checks wait while the client reconnects,
// but not for long, because Redis may really be down.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { Cluster, Redis } from "ioredis";
import { createClient } from "redis";
import { createLimiter, type Store } from "tidegate";
import { unwrapStore } from "tidegate/internal/service";
import { redisStore } from "tidegate/redis";
import {
  type RedisServer,
  startRedis,
  startRedisCluster,
  withoutRedis,
} from "tidegate-test-support/redis-server";
import type { SharedTestStore } from "tidegate-test-support/stores";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, type TestContext, test, vi } from "vitest";
import { blockProcess } from "../store-faults/busy-start.ts";
import { LIMIT, openLimiter, POLICIES } from "./redis-limiter.ts";

beforeAll(extendTimeouts);

describe("a process that was frozen while Redis closed its connections", {
  skip: withoutRedis,
}, () => {
  const FREEZE_MS = 1_000;
  /** In a Cluster, these keys are spread over the nodes. */
  const KEYS = ["a", "b", "c", "d"];

  test("trap 37: a process that wakes counts its first check, with every client", {
    tags: "release",
  }, async (context) => {
    const { limiters, servers } = await openLimiterForEachClient(context);
    await assertRedisCountsEachKey(limiters, { remaining: LIMIT - 1 });

    freezeAndLoseConnections(servers);
    await assertRedisCountsEachKey(limiters, { remaining: LIMIT - 2 });

    freezeAndLoseConnections(servers);
    await assertRedisCountsEachKey(limiters, { remaining: LIMIT - 3 });

    const warnings = limiters.flatMap((limiter) => limiter.warnings);
    assert.deepEqual(warnings, []);
  });

  async function openLimiterForEachClient(context: TestContext) {
    const [server, cluster] = await Promise.all([startRedis(), startRedisCluster()]);
    const ioredis = new Redis(server.port);
    const nodeRedis = await createClient({ url: server.url })
      .on("error", () => {})
      .connect();

    const limiters = [
      openLimiter(context, { prefix: "url", url: server.url }),
      openLimiter(context, { prefix: "cluster", url: cluster.url }),
      openLimiter(context, { prefix: "ioredis", client: ioredis }),
      openLimiter(context, { prefix: "node-redis", client: nodeRedis }),
    ];
    context.onTestFinished(async () => {
      ioredis.disconnect();
      nodeRedis.destroy();
      await Promise.all([server.stop(), cluster.stop()]);
    });
    return { limiters, servers: [server, ...cluster.nodes] };
  }

  /** Checks all keys with all limiters at once. */
  async function assertRedisCountsEachKey(
    limiters: readonly ReturnType<typeof openLimiter>[],
    { remaining }: { remaining: number },
  ): Promise<void> {
    const decisions = await Promise.all(limiters.flatMap(({ check }) => KEYS.map(check)));
    for (const decision of decisions) assert.deepEqual(decision, { source: "store", remaining });
  }

  /** A child process has the connections closed, because this one must not run its event loop meanwhile. */
  function freezeAndLoseConnections(servers: readonly RedisServer[]): void {
    const program = `for (const port of [${servers.map(({ port }) => port)}])
      net.connect(port, "127.0.0.1").end("CLIENT KILL TYPE normal\\r\\n").resume();`;
    execFileSync(process.execPath, ["--eval", program]);
    blockProcess(FREEZE_MS);
  }
});

describe("an application's own client that has lost its connection", { skip: withoutRedis }, () => {
  test("checks do not wait for a client that will only reconnect in a minute", async (context) => {
    const server = await startRedis();
    context.onTestFinished(() => server.stop());
    const client = new Redis({ port: server.port, retryStrategy: () => 60_000 });
    const store = await connectStore(context, client);

    await Promise.all([
      once(client, "reconnecting"),
      server.client.call("CLIENT", "KILL", "TYPE", "normal"),
    ]);

    assert.equal(waitOfChecks(store), undefined);
  });

  test("checks wait for a Cluster client until one attempt has failed", async (context) => {
    const cluster = await startRedisCluster();
    // The store would take a slow tick on a busy machine for a pause of the process, and add an attempt.
    vi.useFakeTimers({ toFake: ["Date"], now: Date.now() });
    const planRetry = vi.fn(() => 200);
    const client = new Cluster([cluster.nodes[0]!.port], { clusterRetryStrategy: planRetry });
    client.on("error", () => {});
    const store = await connectStore(context, client);

    async function countRetriesUntilChecksResume(): Promise<number> {
      // Unlike events.once(), this does not reject at the client's connection errors.
      await new Promise((resolve) => client.once("reconnecting", resolve));
      await waitOfChecks(store);
      return planRetry.mock.calls.length;
    }
    const [plannedRetries] = await Promise.all([countRetriesUntilChecksResume(), cluster.stop()]);

    // The first retry is planned when the connection is lost, and the second when that attempt has failed.
    assert.equal(plannedRetries, 2);
  });

  /** Returns a store on this client, after a first check has reached Redis. */
  async function connectStore(context: TestContext, client: Redis | Cluster): Promise<Store> {
    const store = redisStore({ client });
    const limiter = createLimiter({ store, policies: POLICIES, telemetry: { onWarning() {} } });
    context.onTestFinished(() => limiter.close().then(() => client.disconnect()));

    const { source } = await limiter.check({ policy: "api", key: "a" });
    assert.equal(source, "store");
    return store;
  }

  /** Returns the internal promise that checks wait for while the store connects, or undefined if they do not wait. */
  function waitOfChecks(store: Store) {
    return (unwrapStore(store) as SharedTestStore).remote.connecting();
  }
});
