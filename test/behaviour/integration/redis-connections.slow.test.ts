// How the Redis store uses its connections: calls keep their order, limiters can share a store, and it accepts a
// Sentinel client but not a single node of a Cluster. Each test starts real servers.

import assert from "node:assert/strict";
import { createClientPool, createSentinel } from "redis";
import { createLimiter, type Limiter } from "tidegate";
import type { InternalTelemetry } from "tidegate/internal";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, onTestFinished, test } from "vitest";
import {
  check,
  LIMIT,
  openBareForTest,
  policies,
  startCluster,
  startSentinel,
  startServer,
} from "./bare-redis.ts";

beforeAll(extendTimeouts);

/** Sends checks and resets at once. A check has room only if the reset before it has run first. */
async function assertCallOrder(limiter: Limiter): Promise<void> {
  const reset = () => limiter.reset({ policy: "api", key: "a" });
  const [first, , second, , third] = await Promise.all([
    check(limiter, "a", { cost: LIMIT }),
    reset(),
    check(limiter, "a", { cost: LIMIT }),
    reset(),
    check(limiter, "a", { cost: 1 }),
  ]);

  assert.equal(first.allowed, true);
  assert.equal(second.allowed, true);
  assert.equal(third.remaining, LIMIT - 1);
  await reset();
}

describe("resets and checks run in call order", { skip: withoutRedis }, () => {
  test("if Redis has lost the scripts", async () => {
    const server = await startServer();
    const limiter = openBareForTest({ url: server.url });
    await limiter.ping();

    await server.client.script("FLUSH");

    await assertCallOrder(limiter);
  });

  test("over a pool of connections", async () => {
    const server = await startServer();
    const client = createClientPool({ url: server.url }, { minimum: 4 });
    await client.connect();
    onTestFinished(() => client.destroy());
    const limiter = openBareForTest({ client });

    for (let round = 0; round < 20; round += 1) await assertCallOrder(limiter);
  });
});

describe("a store that limiters share", { skip: withoutRedis }, () => {
  test("serves another limiter after the last one was closed, with a url or a client", async () => {
    const server = await startServer();

    for (const store of [redisStore({ url: server.url }), redisStore({ client: server.client })]) {
      await createLimiter({ store, policies }).close();

      const limiter = createLimiter({ store, policies });
      onTestFinished(() => limiter.close());
      await eventually(async () => assert.equal((await check(limiter)).source, "store"));
    }
  });

  test("reports to the telemetry of each open limiter once", async () => {
    const server = await startServer();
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
    onTestFinished(() => third.close());

    await first.ping();
    await first.close();
    await second.ping();
    await second.close();
    await third.ping();

    // The first ping reaches both telemetries, and each later one only the shared one.
    assert.deepEqual(reportedTo, ["first", "shared", "shared", "shared"]);
  });
});

describe("Clusters and Sentinels", { skip: withoutRedis }, () => {
  test("a plain URL of a Cluster's node fails with the advice to use a Cluster URL", {
    tags: "release",
  }, async () => {
    const cluster = await startCluster();
    const limiters = cluster.nodes.map((node) => openBareForTest({ url: node.url }));
    const messageOf = (error: Error) => error.message;
    const advice = /use a redis\+cluster:\/\/ URL or a Cluster client \((MOVED|CROSSSLOT)/;

    const answers = await Promise.all(limiters.map((limiter) => check(limiter).catch(messageOf)));
    const messages = answers.filter((answer) => typeof answer === "string");
    // Only one of the three servers has the slot of the key.
    assert.ok(messages.length >= 2);
    for (const message of messages) assert.match(message, advice);

    const crossSlotLimiter = openBareForTest({ url: cluster.nodes[0]!.url });
    const requests = ["a", "b", "c"].map((key) => ({ policy: "api", key }));
    await assert.rejects(crossSlotLimiter.checkEach(requests), { message: advice });
  });

  test("a Sentinel client of the package redis is accepted", async () => {
    const sentinel = await startSentinel(await startServer());
    const sentinelRootNodes = [{ host: "127.0.0.1", port: sentinel.port }];
    const client = createSentinel({ name: "main", sentinelRootNodes });
    client.on("error", () => {});
    await eventually(() => client.connect());
    onTestFinished(() => client.close());
    const limiter = openBareForTest({ client });

    assert.equal((await check(limiter)).remaining, LIMIT - 1);
  });
});
