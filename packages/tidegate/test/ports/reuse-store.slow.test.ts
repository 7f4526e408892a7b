// An application that creates a limiter and a store for each request, on one client, and never closes them.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import { eventually } from "tidegate-test-support/eventually";
import { createMapDatabase } from "tidegate-test-support/map-database";
import { leaveOpen } from "tidegate-test-support/open-limiters";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test, vi } from "vitest";
import { createBuiltInStore } from "../../src/database-store.ts";
import { createLimiter, fixedWindow, type LimiterOptions } from "../../src/index.ts";
import { keyValueStore } from "../../src/key-value.ts";
import { unwrapStore } from "../../src/ports/handles.ts";
import { redisStore } from "../../src/redis.ts";
import { ExpiryTask } from "../../src/stores/key-value/expiry-task.ts";
import { heapUsed } from "../support/heap-used.ts";

const policies = { api: { limits: [fixedWindow({ limit: 1e6, window: "1h" })], timeout: "1s" } };
const needsRedis = { skip: withoutRedis };

async function connect(context: TestContext) {
  const server = await startRedis();
  const client = new Redis(server.url);
  context.onTestFinished(async () => {
    client.disconnect();
    await server.stop();
  });
  return client;
}

async function handleRequest(options: Pick<LimiterOptions, "store" | "telemetry">) {
  const limiter = createLimiter({ policies, ...options });
  leaveOpen(limiter);
  assert.equal((await limiter.check({ policy: "api", key: "ann" })).source, "store");
  return limiter;
}

/** Waits until at most this many of the objects have survived a collection. */
function awaitCollection(objects: readonly WeakRef<object>[], maxKept: number) {
  return eventually(() => {
    heapUsed();
    const kept = objects.filter((object) => object.deref() !== undefined).length;
    assert.ok(kept <= maxKept, `${kept} of ${objects.length} are kept`);
  });
}

for (const closes of [false, true]) {
  test(`each request sends one script; closed: ${closes}`, needsRedis, async (context) => {
    const client = await connect(context);
    await handleRequest({ store: redisStore({ client }) });
    await client.ping();

    const sent = vi.spyOn(client, "sendCommand");
    for (let request = 0; request < 100; request += 1) {
      const limiter = await handleRequest({ store: redisStore({ client }) });
      if (closes) await limiter.close();
    }
    // The store may still inspect the server, and it pings after a pause of this process.
    assert.ok(sent.mock.calls.length <= 105, `${sent.mock.calls.length} commands`);
  });
}

test("other options or another client get another store", () => {
  const [client, other] = [new Redis({ lazyConnect: true }), new Redis({ lazyConnect: true })];
  const hashTag = () => "a";
  const store = redisStore({ client, hashTag });

  assert.ok(redisStore({ hashTag, client }) === store);
  assert.ok(redisStore({ client: other, hashTag }) !== store);
  assert.ok(redisStore({ client, hashTag, prefix: "other" }) !== store);
  assert.ok(redisStore({ client, hashTag, cacheDenials: false }) !== store);
  assert.ok(redisStore({ client }) !== store);
  assert.ok(redisStore({ client, hashTag: () => "b" }) !== store);
});

test("a client keeps no store that cannot be reused", needsRedis, async (context) => {
  const client = await connect(context);
  const stores: WeakRef<object>[] = [];
  for (let request = 0; request < 50; request += 1) {
    const store = redisStore({ client, hashTag: () => "all" });
    await handleRequest({ store });
    stores.push(new WeakRef(Reflect.get(unwrapStore(store), "remote")));
  }
  await awaitCollection(stores, 3);
});

test("new hooks for each request do not pile up", async () => {
  const database = createMapDatabase();
  const hooks: WeakRef<object>[] = [];
  for (let request = 0; request < 300; request += 1) {
    const telemetry = { onDecision() {} };
    await handleRequest({ store: keyValueStore(database), telemetry });
    hooks.push(new WeakRef(telemetry));
  }
  await awaitCollection(hooks, 103);
  assert.equal(database.counts.writes, 300);
});

test("a built-in adapter on one client sweeps its expired keys once", async () => {
  const client = createMapDatabase();
  const sweep = vi.fn(async () => 3_600);
  for (let request = 0; request < 20; request += 1) {
    const expiry = new ExpiryTask(sweep);
    const database = {
      get: client.get,
      compareAndSet(...args: Parameters<typeof client.compareAndSet>) {
        expiry.startIfDue();
        return client.compareAndSet(...args);
      },
      name: "a Map",
      longestValueBytes: 60_000,
      client,
      expiry,
      async close() {},
    };
    await handleRequest({ store: createBuiltInStore(database, {}) });
  }
  assert.equal(sweep.mock.calls.length, 1);
});
