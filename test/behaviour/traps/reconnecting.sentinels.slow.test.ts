// After a failover, the old primary may still accept writes, which are then lost (trap 36 of test/README.md). So the
// store subscribes to a Sentinel, and reconnects as soon as that announces a new primary. The subscription itself can
// die without any sign (trap 51), so the store pings it.
// Needs its own process: it replaces the timers, which a limiter of an earlier file may still use.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { startWatched } from "tidegate-test-support/sentinel";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, type TestContext, test, vi } from "vitest";
import { readLogin } from "../../../packages/tidegate/src/stores/redis/connection/connectors.ts";
import { followSentinels } from "../../../packages/tidegate/src/stores/redis/connection/sentinels.ts";
import { createManualClock } from "../../../packages/tidegate/test/support/manual-clock.ts";
import { createManualTimer } from "../../../packages/tidegate/test/support/manual-timer.ts";
import { LIMIT, openLimiter } from "./redis-limiter.ts";

beforeAll(extendTimeouts);

describe("a failover", { skip: withoutRedis }, () => {
  /** So long that the Sentinel starts no failover by itself. */
  const DOWN_AFTER_MS = 60_000;

  test("trap 36: the client leaves an old primary that still accepts writes", async (context) => {
    const { master: primary, replica, sentinel, url, stop } = await startWatched(DOWN_AFTER_MS);
    context.onTestFinished(stop);
    const { check, warnings } = openLimiter(context, { url });
    assert.deepEqual(await check("old"), { source: "store", remaining: LIMIT - 1 });
    await eventually(async () => {
      await assertHasSubscriber(sentinel);
      assert.equal(await countStored(replica, "old"), 1);
    });

    await preventDemotion(primary);
    await eventually(() => sentinel.client.call("SENTINEL", "FAILOVER", "main"));

    await eventually(() => assert.equal(warnings[0]?.code, "TIDEGATE_REDIS_FAILOVER"));
    assert.match(warnings[0]!.message, new RegExp(`:${primary.port} to 127.0.0.1:${replica.port}`));
    assert.deepEqual(await check("old"), { source: "store", remaining: LIMIT - 2 });
    assert.deepEqual(await check("new"), { source: "store", remaining: LIMIT - 1 });
    assert.equal(await countStored(primary, "new"), 0);
    assert.equal(await countStored(replica, "new"), 1);
  });

  test("trap 36: a store that may not subscribe warns of the missing permission", async (context) => {
    const { sentinel, url, stop } = await startWatched(DOWN_AFTER_MS);
    context.onTestFinished(stop);
    await sentinel.client.call("ACL", "SETUSER", "default", "-subscribe");

    const { warnings } = openLimiter(context, { url });

    await eventually(() => assert.match(warnings[0]!.message, /\+subscribe/));
  });

  /** Forbids the commands with which a Sentinel makes a primary a replica, and closes its connections. */
  function preventDemotion({ client }: RedisServer) {
    return client.call("ACL", "SETUSER", "default", "-slaveof", "-replicaof", "-client");
  }

  /** Returns how many Redis keys a server has for this key of the policy `api`. */
  async function countStored({ client }: RedisServer, key: string): Promise<number> {
    return (await client.keys(`*{api:${key}}`)).length;
  }
});

describe("an application's own ioredis client", { skip: withoutRedis }, () => {
  const NEVER_CONNECTED = {
    sentinels: [{ host: "127.0.0.1", port: 1 }],
    name: "main",
    lazyConnect: true,
  };

  test("trap 36: a client without `failoverDetector` causes a warning", (context) => {
    const client = new Redis({ ...NEVER_CONNECTED, failoverDetector: false });

    const codes = openLimiter(context, { client }).warnings.map(({ code }) => code);

    assert.deepEqual(codes, ["TIDEGATE_REDIS_MISSES_FAILOVERS"]);
  });

  test("trap 36: a client with `failoverDetector` causes no warning", (context) => {
    const client = new Redis({ ...NEVER_CONNECTED, failoverDetector: true });

    assert.deepEqual(openLimiter(context, { client }).warnings, []);
  });
});

describe("the subscription to a Sentinel", { skip: withoutRedis }, () => {
  /** How often the store pings a Sentinel, and how long it waits for each answer. */
  const HEARTBEAT_MS = 15_000;

  test("trap 51: a silent subscription is replaced within 30 s, with a warning", async (context) => {
    const { sentinel, proxy, timer, warnings } = await subscribeThroughProxy(context);

    // While its pings are answered, the first connection stays.
    for (let beat = 0; beat < 3; beat += 1) await awaitAnsweredPing(timer);
    assert.equal(proxy.accepted, 1);
    assert.deepEqual(warnings, []);

    // The next ping is sent after one heartbeat, and times out after another.
    await proxy.turn({ kind: "drop", percent: 100 });
    await timer.advanceMs(2 * HEARTBEAT_MS);
    assert.match(warnings.join(), /^No Sentinel has answered.*may be stale/);
    await timer.advanceMs(HEARTBEAT_MS);
    assert.equal(warnings.length, 1, "the warning is not repeated");

    // Once the network is back, a second connection subscribes.
    await proxy.turn({ kind: "pass" });
    await eventually(() => assert.equal(proxy.accepted, 2));
    await eventually(() => assertHasSubscriber(sentinel));
  });

  /** A plain Redis stands in for the Sentinel, because subscriptions and PING are the same on both. */
  async function subscribeThroughProxy(context: TestContext) {
    const sentinel = await startRedis();
    const proxy = await startFaultProxy({ target: sentinel.port });
    context.onTestFinished(async () => {
      await Promise.all([proxy.stop(), sentinel.stop()]);
    });

    const timer = createManualTimer(createManualClock());
    const client = new Redis({ lazyConnect: true });
    const login = readLogin(`redis+sentinel://127.0.0.1:${proxy.port}/main`, {});
    const warnings: string[] = [];
    const stop = followSentinels(client, login, timer, ({ message }) => warnings.push(message));
    context.onTestFinished(stop);

    await eventually(() => assertHasSubscriber(sentinel));
    return { sentinel, proxy, timer, warnings };
  }

  /** Advances to the next ping, and waits for its answer. The subscriber is private, so this spies on its class. */
  async function awaitAnsweredPing(timer: ReturnType<typeof createManualTimer>): Promise<void> {
    const ping = vi.spyOn(Redis.prototype, "ping");
    await timer.advanceMs(HEARTBEAT_MS);
    await ping.mock.results[0]!.value;
    ping.mockRestore();
  }
});

async function assertHasSubscriber({ client }: RedisServer): Promise<void> {
  assert.match(String(await client.call("CLIENT", "LIST")), / sub=1 /);
}
