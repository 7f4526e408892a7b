// The drop-in stores let another rate limiter (the "host") count in Tidegate. These tests cover the features of each
// host, in memory, and compare a drop-in with the host's own store. A "hit" is a counted request.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import fastifyRateLimit from "@fastify/rate-limit";
import { ThrottlerStorageService } from "@nestjs/throttler";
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
import { fc } from "tidegate-test-support/fast-check";
import { describe, test, vi } from "vitest";
import { listen } from "../../../packages/tidegate/test/middleware/adapter.ts";

const ok = async () => "ok";

/** Makes a hit on a storage of Nest's throttler, whose arguments are positional. */
function hitNest(
  storage: ReturnType<typeof nestThrottlerStorage> | ThrottlerStorageService,
  {
    key = "k",
    windowMs,
    limit,
    blockMs,
  }: { key?: string; windowMs: number; limit: number; blockMs: number },
) {
  return storage.increment(key, windowMs, limit, blockMs, "default");
}

test("the drop-ins for Express and Fastify need a prefix on a store that others can use", () => {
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
  const app = express()
    .use(limits)
    .use((_req, res) => res.end());
  const { url, close } = await listen(app);
  t.onTestFinished(close);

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
      const hit = () => hitNest(storage, { windowMs: 10_000, limit: 1, blockMs });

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
          const { isBlocked, totalHits, timeToExpire, timeToBlockExpire } = await hitNest(storage, {
            windowMs: 10_000,
            limit: 3,
            blockMs,
          });
          return isBlocked ? { timeToExpire, timeToBlockExpire } : { timeToExpire, totalHits };
        };
        return async () => ({ dropIn: await hit(dropIn), original: await hit(original) });
      }));
  }

  test("a hit that is shed does not start a new count, as a short block would", async () => {
    const memory = new InMemory({ clock: manualClock() });
    const { check } = memory;
    const storage = nestThrottlerStorage({ store: wrapStore(memory) });
    const hit = () => hitNest(storage, { windowMs: 60_000, limit: 3, blockMs: 1_000 });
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
      hitNest(storage, { key, windowMs: 60_000, limit, blockMs: 60_000 });

    for (let limit = 1; limit <= 1_100; limit += 1)
      assert.equal((await hit("k", limit)).totalHits, limit);

    for (const limit of [0, 1.5, 1e6, 1e12, Number.POSITIVE_INFINITY]) {
      assert.equal((await hit(String(limit), limit)).isBlocked, limit === 0);
    }

    const closed = await hitNest(storage, {
      key: "closed",
      windowMs: 60_000,
      limit: 0,
      blockMs: 5_000,
    });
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
  const open = (options: Parameters<typeof betterAuthStorage>[0]) =>
    t.onTestFinished(betterAuthStorage(options).close);
  const singleton = { store, prefix: "dev", singleton: "dev" };

  await betterAuthStorage({ store }).close();
  open({ store });
  open({ store: memoryStore() });
  open(singleton);
  open(singleton);
  assert.equal(mock.calls.length, 0, "a restart, another store, and a reload");

  open({ store });
  open({ store });
  assert.equal(mock.calls.length, 1);

  // Outside a dev server, the same singleton is no reload. asDevServer() restores the variable.
  process.env.NODE_ENV = "production";
  open(singleton);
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
