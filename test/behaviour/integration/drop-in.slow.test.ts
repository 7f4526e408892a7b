// The drop-in stores let another rate limiter (the "host") count in Tidegate. These tests use the real hosts on Redis,
// where several nodes must share one exact count. A "hit" is a counted request. drop-in-contract.ts has the tests that
// also run on older versions of the hosts.

import assert from "node:assert/strict";
import fastifyRateLimit from "@fastify/rate-limit";
import { APP_GUARD } from "@nestjs/core";
import { ThrottlerGuard, ThrottlerModule } from "@nestjs/throttler";
import express from "express";
import { rateLimit } from "express-rate-limit";
import Fastify from "fastify";
import type { Telemetry } from "tidegate";
import {
  type DropInOptions,
  expressRateLimitStore,
  fastifyRateLimitStore,
  nestThrottlerStorage,
} from "tidegate/drop-in";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { afterAll, beforeAll, describe, type TestContext, test } from "vitest";
import { listen } from "../../../packages/tidegate/test/middleware/adapter.ts";
import {
  createApplication,
  createController,
} from "../../../packages/tidegate/test/middleware/nest-application.ts";
import { expressContract, fastifyContract } from "./drop-in-contract.ts";

/** No window ends during a test. */
const CENTURY_MS = 36_500 * 86_400_000;
const HOUR_MS = 3_600_000;
const LIMIT = 20;
const ok = async () => "ok";

async function serve(t: TestContext, application: Parameters<typeof listen>[0]) {
  const { url, close } = await listen(application);
  t.onTestFinished(close);
  return `${url}/orders`;
}

/** Each starts a node that allows LIMIT requests, and returns its URL. */
const START_NODE_BY_HOST: Record<
  string,
  (t: TestContext, options: DropInOptions) => Promise<string>
> = {
  "express-rate-limit"(t, options) {
    const store = expressRateLimitStore(options);
    t.onTestFinished(store.shutdown);
    const app = express()
      .set("env", "test")
      .use(rateLimit({ windowMs: CENTURY_MS, limit: LIMIT, store }));
    return serve(
      t,
      app.use((_req, res) => res.end()),
    );
  },
  async "@fastify/rate-limit"(t, options) {
    const store = fastifyRateLimitStore(options);
    t.onTestFinished(store.close);
    const app = Fastify();
    await app.register(fastifyRateLimit, {
      timeWindow: CENTURY_MS,
      max: LIMIT,
      store,
    });
    await app.get("/orders", ok).ready();
    return serve(t, app.server);
  },
  async "@nestjs/throttler"(t, options) {
    const throttlers = [{ ttl: HOUR_MS, limit: LIMIT }];
    const app = await createApplication({
      imports: [ThrottlerModule.forRoot({ throttlers, storage: nestThrottlerStorage(options) })],
      controllers: [createController({ orders: [] })],
      providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
    });
    t.onTestFinished(() => app.close());
    return await serve(t, (await app.init()).getHttpServer());
  },
};

describe("drop-in stores on Redis", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterAll(() => redis.stop());

  describe("express-rate-limit", () => expressContract({ rateLimit }));
  describe("@fastify/rate-limit", () => fastifyContract(Fastify, fastifyRateLimit));

  for (const [name, start] of Object.entries(START_NODE_BY_HOST)) {
    test(`${name} allows exactly its limit on three nodes`, async (t) => {
      t.onTestFinished(extendTimeouts());
      const node = (prefix: string) => start(t, { store: redisStore({ url: redis.url }), prefix });
      const urls = [await node("a"), await node("a"), await node("a")];

      const responses = await Promise.all(
        Array.from({ length: 3 * LIMIT }, (_, index) => fetch(urls[index % 3]!)),
      );

      // Each allowed request has seen another number of remaining units.
      const left = responses
        .filter(({ ok }) => ok)
        .map(({ headers }) => Number(headers.get("x-ratelimit-remaining")));
      assert.deepEqual(
        left.sort((a, b) => a - b),
        [...Array(LIMIT).keys()],
      );
      for (const { status, headers } of responses.filter(({ ok }) => !ok)) {
        assert.equal(status, 429);
        assert.ok(Number(headers.get("retry-after")) > 3_000);
      }
      assert.equal((await fetch(await node("b"))).status, 200, "another prefix");
    });

    test(`${name} counts in memory without Redis, if the option is set`, async (t) => {
      const store = redisStore({ url: `redis://127.0.0.1:${await freePort()}` });
      const url = await start(t, { store, prefix: "a", onStoreFailure: "local" });

      for (let hit = 1; hit <= LIMIT + 1; hit += 1)
        assert.equal((await fetch(url)).status, hit <= LIMIT ? 200 : 429);
    });

    test(`${name} reports to its telemetry, and names its own options in errors`, async (t) => {
      const store = redisStore({ url: `redis://127.0.0.1:${await freePort()}` });
      const events = new Set<string>();
      const telemetry: Telemetry = {
        onDecision: ({ source }) => events.add(source),
        onWarning: ({ code }) => events.add(code),
      };
      const options = { store, prefix: "reported", onStoreFailure: "local", telemetry } as const;

      const url = await start(t, options);
      await start(t, options);

      await eventually(async () => {
        await fetch(url);
        for (const event of ["fallback", "TIDEGATE_STORE_UNAVAILABLE", "TIDEGATE_SHARED_COUNTS"]) {
          assert.ok(events.has(event), event);
        }
      });
      for (const field of ["timeout", "maxBytes"]) {
        await assert.rejects(async () => start(t, { ...options, [field]: -1 }), { field });
      }
    });

    test(`${name} answers 500 without Redis, or allows if the option is set`, async (t) => {
      const store = redisStore({ url: `redis://127.0.0.1:${await freePort()}` });
      assert.equal((await fetch(await start(t, { store, prefix: "a" }))).status, 500);
      const url = await start(t, { store, prefix: "b", onStoreFailure: "allow" });
      assert.equal((await fetch(url)).status, 200);
    });
  }

  test("a Nest module starts again with the same storage, also beside another application", async (t) => {
    t.onTestFinished(extendTimeouts());
    const storage = nestThrottlerStorage({
      store: redisStore({ url: redis.url }),
      prefix: "again",
    });
    const throttlers = [{ ttl: HOUR_MS, limit: 2, blockDuration: Number.MAX_SAFE_INTEGER }];
    const module = {
      imports: [ThrottlerModule.forRoot({ throttlers, storage })],
      controllers: [createController({ orders: [] })],
      providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
    };
    const start = async () => (await createApplication(module)).init();

    // Each round starts two applications and closes one. The count must go on through all of this.
    for (const expected of [200, 200, 429]) {
      const [other, app] = [await start(), await start()];
      await other.close();
      const { url, close } = await listen(app.getHttpServer());
      const { status } = await fetch(`${url}/orders`);
      await close();
      await app.close();
      assert.equal(status, expected);
    }
  });

  test("the first hit of a key starts its window, also after a refund and after a restart", async (t) => {
    t.onTestFinished(extendTimeouts());
    const store = expressRateLimitStore({ store: redisStore({ url: redis.url }), prefix: "first" });
    t.onTestFinished(store.shutdown);
    // A restart: the store is shut down, and then used again.
    await store.shutdown();
    store.init({ windowMs: CENTURY_MS });
    const startMs = Date.now();

    const first = await store.increment("k");
    await store.increment("k");
    await store.decrement("k");

    for (const count of [first, await store.get("k"), await store.increment("other")]) {
      assert.equal(count?.totalHits, 1);
      // A window that is aligned to the clock would end decades earlier.
      assert.ok(Number(count.resetTime) > startMs + 0.99 * CENTURY_MS);
    }
  });

  test("express-rate-limit removes successful hits, reads a count and resets it", async (t) => {
    t.onTestFinished(extendTimeouts());
    const store = expressRateLimitStore({ store: redisStore({ url: redis.url }), prefix: "skip" });
    t.onTestFinished(store.shutdown);
    const limit = rateLimit({
      windowMs: CENTURY_MS,
      limit: () => 2,
      skipSuccessfulRequests: true,
      store,
    });
    const url = await serve(
      t,
      express()
        .use(limit)
        .use((req, res) => res.sendStatus(Number(req.query.status))),
    );

    await fetch(`${url}?status=401`);
    assert.equal((await fetch(`${url}?status=200`)).headers.get("x-ratelimit-remaining"), "0");
    await eventually(async () => assert.equal((await limit.getKey("127.0.0.1"))?.totalHits, 1));

    await limit.resetKey("127.0.0.1");
    assert.equal(await limit.getKey("127.0.0.1"), undefined);
  });
});
