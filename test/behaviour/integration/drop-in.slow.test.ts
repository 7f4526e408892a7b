// The drop-in stores let another rate limiter (the "host") count in Tidegate. These tests use the real hosts: first on
// Redis, where several nodes must share one exact count, and then in memory, for each host's own features. A "hit" is a
// counted request. drop-in-contract.ts has the tests that also run on older versions of the hosts.

import assert from "node:assert/strict";
import fastifyRateLimit from "@fastify/rate-limit";
import { APP_GUARD } from "@nestjs/core";
import { ThrottlerGuard, ThrottlerModule, ThrottlerStorageService } from "@nestjs/throttler";
import express from "express";
import { MemoryStore, type Options, rateLimit } from "express-rate-limit";
import Fastify from "fastify";
import { manualClock, memoryStore } from "tidegate";
import {
  betterAuthStorage,
  type DropInOptions,
  expressRateLimitStore,
  fastifyRateLimitStore,
  nestThrottlerStorage,
} from "tidegate/drop-in";
import { InMemory, wrapStore } from "tidegate/internal";
import { redisStore } from "tidegate/redis";
import { asDevServer } from "tidegate-test-support/dev-server";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { freePort } from "tidegate-test-support/free-port";
import { extendTimeouts } from "tidegate-test-support/patient";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { afterAll, beforeAll, describe, type TestContext, test, vi } from "vitest";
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

test("if the host names no limiter, a store that others can use needs a prefix", () => {
  for (const create of [expressRateLimitStore, fastifyRateLimitStore]) {
    const error = { code: "INVALID_OPTION", field: "prefix", message: /would share their counts/ };
    assert.throws(() => create({ store: redisStore({ url: "redis://127.0.0.1:1" }) }), error);
    const store = memoryStore();
    create({ store });
    assert.throws(() => create({ store, prefix: "" }), error);
    create({ store, prefix: "login" });
  }
});

test("express-rate-limit: middlewares with other prefixes count apart", async (t) => {
  const store = new InMemory({ clock: manualClock() });
  const limits = [9, 1].map((limit) =>
    rateLimit({
      limit,
      store: expressRateLimitStore({ store: wrapStore(store), prefix: `${limit}` }),
    }),
  );
  const url = await serve(
    t,
    express()
      .use(limits)
      .use((_req, res) => res.end()),
  );

  assert.equal((await fetch(url)).status, 200);
  assert.equal((await fetch(url)).status, 429);
});

/** Makes one hit on the drop-in and one on the library's own store, and returns both answers. */
type HitBoth = () => Promise<{ dropIn: unknown; original: unknown }>;

/** Expects equal answers to hits at random times. `Date` is the clock of both stores. */
function compareHits(start: (options: DropInOptions) => HitBoth) {
  vi.useFakeTimers({ toFake: ["Date", "setInterval", "clearInterval"], now: 1_234_567 });
  const gaps = fc.array(fc.oneof(fc.nat(500), fc.nat(12_000)), { maxLength: 30, size: "max" });
  return fc.assert(
    fc.property(gaps, async (gapsMs) => {
      const hit = start({ store: memoryStore({ clock: { now: () => 1_000 * Date.now() } }) });
      for (const gapMs of gapsMs) {
        vi.setSystemTime(Date.now() + gapMs);
        const { dropIn, original } = await hit();
        assert.deepEqual(dropIn, original);
      }
    }),
    { numRuns: 30 },
  );
}

test("express-rate-limit: counts and reset times equal those of its own store", () =>
  compareHits((options) => {
    const dropIn = expressRateLimitStore(options);
    const original = new MemoryStore();
    for (const store of [dropIn, original]) store.init({ windowMs: 10_000 } as Options);
    return async () => ({
      dropIn: await dropIn.increment("k"),
      original: { ...(await original.increment("k")) },
    });
  }));

describe("@fastify/rate-limit", () => {
  async function create() {
    const store = fastifyRateLimitStore({ store: memoryStore({ clock: manualClock() }) });
    const app = Fastify();
    await app.register(fastifyRateLimit, { store, global: false });
    return app;
  }
  const route = (more = {}) => ({ config: { rateLimit: { max: 1, ...more } } });

  test("GET and HEAD share a count, and so does a group; other routes count apart; ban works", async () => {
    const app = await create();
    app.get("/a", route({ ban: 1 }), ok).post("/a", route(), ok);
    app.get("/b", route({ groupId: "g" }), ok).get("/c", route({ groupId: "g" }), ok);
    assert.throws(() => app.get("/d", route({ continueExceeding: true }), ok), {
      field: "continueExceeding",
    });

    const steps = [
      { method: "GET", url: "/a", status: 200 },
      { method: "HEAD", url: "/a", status: 429 },
      // The second denial is a ban.
      { method: "GET", url: "/a", status: 403 },
      { method: "POST", url: "/a", status: 200 },
      { method: "GET", url: "/b", status: 200 },
      { method: "GET", url: "/c", status: 429 },
    ] as const;
    for (const { method, url, status } of steps) {
      const response = await app.inject({ method, url });
      assert.equal(response.statusCode, status, `${method} ${url}`);
    }
  });

  test("createRateLimit() counts, reads and refunds", async () => {
    const app = await create();
    const limit = app.createRateLimit({ max: 5 });
    app.get("/", async (request) => [
      await limit(request),
      await limit(request, { increment: false }),
      await limit(request, { refund: true }),
    ]);

    const counts: { remaining: number; ttl: number }[] = (await app.inject("/")).json();
    assert.deepEqual(
      counts.map(({ remaining }) => remaining),
      [4, 4, 5],
    );
    assert.equal(counts[0]!.ttl, 60_000);
  });
});

describe("@nestjs/throttler", () => {
  for (const { blockMs, seconds } of [
    { blockMs: 0, seconds: 10 },
    { blockMs: 30_000, seconds: 30 },
  ]) {
    test(`with a blockDuration of ${blockMs}, a denial lasts ${seconds} seconds`, async () => {
      const clock = manualClock();
      const storage = nestThrottlerStorage({ store: memoryStore({ clock }) });
      // The arguments are the key, the window, the limit, the block's duration and the throttler's name.
      const hit = () => storage.increment("k", 10_000, 1, blockMs, "default");

      assert.deepEqual(await hit(), {
        totalHits: 1,
        timeToExpire: 10,
        isBlocked: false,
        timeToBlockExpire: 0,
      });
      assert.equal((await hit()).timeToBlockExpire, seconds);
      clock.advanceMs(seconds * 1_000 - 1);
      assert.equal((await hit()).isBlocked, true);
      clock.advanceMs(1);
      assert.equal((await hit()).isBlocked, false);
    });
  }

  for (const blockMs of [0, 3_000, 10_000, 25_000]) {
    test(`with a blockDuration of ${blockMs}, the answers equal those of its own storage`, () =>
      compareHits((options) => {
        const dropIn = nestThrottlerStorage(options);
        const original = new ThrottlerStorageService();
        const hit = async (storage: typeof dropIn | typeof original) => {
          const { isBlocked, totalHits, timeToExpire, timeToBlockExpire } = await storage.increment(
            "k",
            10_000,
            3,
            blockMs,
            "default",
          );
          return isBlocked ? { timeToExpire, timeToBlockExpire } : { timeToExpire, totalHits };
        };
        return async () => ({ dropIn: await hit(dropIn), original: await hit(original) });
      }));
  }

  test("a hit that is shed does not start a new count, as a short block would", async () => {
    const memory = new InMemory({ clock: manualClock() });
    const { check } = memory;
    const storage = nestThrottlerStorage({ store: wrapStore(memory) });
    const hit = () => storage.increment("k", 60_000, 3, 1_000, "default");
    await hit();
    await hit();

    // For one hit, the store answers as if it were overloaded.
    const shed = { allowed: false, remaining: 0, retryAfterMs: 1_000, source: "overload" } as const;
    memory.check = (part) => ({ ...memory.peek(part), ...shed });
    assert.equal((await hit()).isBlocked, true);

    memory.check = check;
    assert.equal((await hit()).totalHits, 3);
  });

  test("keeps a count through changing limits, and accepts any limit", async () => {
    const storage = nestThrottlerStorage({ store: memoryStore({ clock: manualClock() }) });
    const hit = (key: string, limit: number) =>
      storage.increment(key, 60_000, limit, 60_000, "default");

    for (let limit = 1; limit <= 1_100; limit += 1)
      assert.equal((await hit("k", limit)).totalHits, limit);

    for (const limit of [0, 1.5, 1e6, 1e12, Number.POSITIVE_INFINITY]) {
      assert.equal((await hit(String(limit), limit)).isBlocked, limit === 0);
    }

    const closed = await storage.increment("closed", 60_000, 0, 5_000, "default");
    assert.partialDeepStrictEqual(closed, { isBlocked: true, timeToBlockExpire: 5 });
  });
});

test("the numbers of a host are validated, and may be digits", async () => {
  const store = memoryStore({ clock: manualClock() });
  const { increment } = nestThrottlerStorage({ store });
  // Reflect.apply() passes arguments that the types forbid.
  const hit = (...args: unknown[]) => Reflect.apply(increment, undefined, ["k", ...args]);
  await assert.rejects(hit(60), { field: "limit", message: /version 6/ });
  assert.equal((await hit("60000", "1", "60000", "default")).timeToExpire, 60);

  const { consume } = betterAuthStorage({ store });
  await assert.rejects(consume("k", { window: 10, max: Number.NaN }), { field: "max" });

  const counts = expressRateLimitStore({ store });
  assert.throws(() => counts.init({ windowMs: Number.NaN }), { field: "windowMs" });
  await assert.rejects(counts.increment("k"), { field: "windowMs" });
});

test("two open stores with one name are reported once, but a reload and a restart are not", async (t) => {
  const { mock } = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const store = memoryStore();
  asDevServer(t);
  await betterAuthStorage({ store }).close();

  const reloaded = { store, prefix: "dev", singleton: "dev" };
  for (const options of [{ store }, { store: memoryStore() }, reloaded, reloaded])
    t.onTestFinished(betterAuthStorage(options).close);
  assert.equal(mock.calls.length, 0);

  for (const options of [{ store }, { store }]) t.onTestFinished(betterAuthStorage(options).close);
  assert.equal(mock.calls.length, 1);

  // Outside a dev server, the same singleton is no reload. asDevServer() restores the variable.
  process.env.NODE_ENV = "production";
  t.onTestFinished(betterAuthStorage(reloaded).close);
  assert.equal(mock.calls.length, 2);
});

test("the storage for better-auth counts in seconds, and accepts any key and limit", async () => {
  const clock = manualClock();
  const { consume } = betterAuthStorage({ store: memoryStore({ clock }) });
  const hit = (max = 1) => consume("/path".repeat(3_000), { window: 10, max });

  assert.deepEqual(await hit(), { allowed: true, retryAfter: null });
  clock.advanceMs(2_500);
  // 7.5 s are left, and are rounded up.
  assert.deepEqual(await hit(), { allowed: false, retryAfter: 8 });
  clock.advanceMs(8_000);
  assert.deepEqual(await hit(0), { allowed: false, retryAfter: 10 });
  for (const max of [1, Number.POSITIVE_INFINITY]) assert.equal((await hit(max)).allowed, true);
});
