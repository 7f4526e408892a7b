// The contract of the drop-in stores, which let another rate limiter (the "host": express-rate-limit or
// @fastify/rate-limit) count in Tidegate. test/outside/versions runs it on older hosts too. Each test starts real apps,
// and a Redis behind a proxy that can refuse connections. Stores with the same `prefix` share their counts, and a
// second one in a process causes a warning.

import assert from "node:assert/strict";
import type fastifyRateLimit from "@fastify/rate-limit";
import express from "express";
import type * as ExpressRateLimit from "express-rate-limit";
import type Fastify from "fastify";
import { type DropInOptions, expressRateLimitStore, fastifyRateLimitStore } from "tidegate/drop-in";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { startRedis } from "tidegate-test-support/redis-server";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { type TestContext, test, vi } from "vitest";
import { listen } from "../../../packages/tidegate/test/middleware/adapter.ts";

export const HOUR_MS = 3_600_000;

/** Starts a node that allows `max` requests in an hour, for each value of the header "user". Returns its URL. */
type StartNode = (t: TestContext, options: DropInOptions, max: number) => Promise<string>;

export const userOf = ({ headers }: { headers?: Record<string, unknown> }) => String(headers?.user);

/** Starts a Redis behind a proxy that can fail, and counts the warnings about stores that share their counts. */
async function startScene(t: TestContext) {
  t.onTestFinished(extendTimeouts());
  const redis = await startRedis();
  const proxy = await startFaultProxy({ target: redis.port });
  t.onTestFinished(async () => {
    await Promise.all([proxy.stop(), redis.stop()]);
  });
  const { mock } = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  return {
    proxy,
    createStore: () => redisStore({ url: `redis://127.0.0.1:${proxy.port}` }),
    sharingWarnings: () =>
      mock.calls.filter((call) => /share their counts/.test(`${call[0]}`)).length,
  };
}

/** Sends requests one after the other, and returns their statuses, such as "200 429". */
async function statuses(url: string, times: number, user = "ann"): Promise<string> {
  const codes: number[] = [];
  while (codes.length < times) codes.push((await fetch(url, { headers: { user } })).status);
  return codes.join(" ");
}

/** The tests that both hosts pass. */
export function hostContract(start: StartNode): void {
  test("a count lasts for its window, and belongs to its prefix, whatever the limit is", async (t) => {
    const { createStore, sharingWarnings } = await startScene(t);
    const startNode = (prefix: string, { max }: { max: number }) =>
      start(t, { store: createStore(), prefix }, max);

    assert.equal(await statuses(await startNode("a", { max: 3 }), 3), "200 200 200");
    assert.equal(await statuses(await startNode("b", { max: 2 }), 3), "200 200 429");
    assert.equal(sharingWarnings(), 0);

    const { status, headers } = await fetch(await startNode("a", { max: 2 }), {
      headers: { user: "ann" },
    });
    assert.equal(status, 429);
    const retryAfterSeconds = Number(headers.get("retry-after"));
    assert.ok(retryAfterSeconds >= 55 * 60 && retryAfterSeconds < 65 * 60, "about an hour");
    assert.equal(sharingWarnings(), 1);
  });

  // Ann has 2 requests, and uses one before the outage. Only "local" counts the other.
  for (const { onStoreFailure, expected, afterwards } of [
    { onStoreFailure: "error", expected: "500 500 500", afterwards: "200 429" },
    { onStoreFailure: "allow", expected: "200 200 200", afterwards: "200 429" },
    { onStoreFailure: "local", expected: "200 429 429", afterwards: "429 429" },
  ] as const) {
    test(`"${onStoreFailure}" answers during an outage, and Redis has what was counted`, async (t) => {
      const { proxy, createStore } = await startScene(t);
      const url = await start(t, { store: createStore(), prefix: "a", onStoreFailure }, 2);
      assert.equal(await statuses(url, 1), "200");

      await proxy.turn({ kind: "refuse" });
      assert.equal(await statuses(url, 3), expected);

      await proxy.turn({ kind: "pass" });
      // Wait until the node is back on Redis.
      // Only Redis can deny a user whose limit another node has used up.
      const other = await start(t, { store: createStore(), prefix: "a" }, 2);
      await eventually(async () => {
        const user = crypto.randomUUID();
        await statuses(other, 2, user);
        assert.equal(await statuses(url, 1, user), "429");
      });
      assert.equal(await statuses(url, 2), afterwards);
    });
  }
}

/** The options of rateLimit() that the tests vary, and the work that the app does for each request. */
interface AppOptions {
  readonly max: number;
  readonly windowMs?: number;
  readonly skipSuccessfulRequests?: boolean;
  readonly skipFailedRequests?: boolean;
  readonly work?: () => Promise<void>;
}

export function expressContract({ rateLimit }: Pick<typeof ExpressRateLimit, "rateLimit">): void {
  /** Starts an app that answers 401 at /wrong, and 200 elsewhere. */
  async function start(
    t: TestContext,
    options: DropInOptions,
    { work = async () => {}, ...hostOptions }: AppOptions,
  ) {
    const store = expressRateLimitStore(options);
    const decrement = vi.spyOn(store, "decrement");
    const limit = rateLimit({ windowMs: HOUR_MS, keyGenerator: userOf, store, ...hostOptions });
    const app = express().set("env", "test").use(limit);
    app.use((req, res) => work().then(() => res.sendStatus(req.path === "/wrong" ? 401 : 200)));
    const { url, close } = await listen(app);

    t.onTestFinished(async () => {
      await Promise.all([close(), store.shutdown()]);
    });

    /** Sends a request, and waits until its hit is removed. */
    async function sendSkipped(path: string) {
      decrement.mockClear();
      assert.notEqual(await statuses(url + path, 1), "429");
      await eventually(() => assert.equal(decrement.mock.calls.length, 1));
      await decrement.mock.results[0]!.value;
    }
    return { url, limit, sendSkipped };
  }

  hostContract(async (t, options, max) => (await start(t, options, { max })).url);

  test("a changed window has a count of its own", async (t) => {
    const store = (await startScene(t)).createStore();
    assert.equal(
      await statuses((await start(t, { store, prefix: "a" }, { max: 2 })).url, 1),
      "200",
    );

    const { url } = await start(t, { store, prefix: "a" }, { max: 2, windowMs: 2 * HOUR_MS });
    assert.equal(await statuses(url, 3), "200 200 429");
  });

  for (const kind of ["pass", "refuse"] as const) {
    test(`hits are skipped and reset ${kind === "pass" ? "in Redis" : 'under "local"'}`, async (t) => {
      const { proxy, createStore } = await startScene(t);
      await proxy.turn({ kind });
      const options = { store: createStore(), prefix: "a", onStoreFailure: "local" } as const;
      const { url, limit, sendSkipped } = await start(t, options, {
        max: 1,
        skipSuccessfulRequests: true,
      });

      await sendSkipped("/");
      assert.equal(await statuses(`${url}/wrong`, 2), "401 429");

      await limit.resetKey("ann");
      await sendSkipped("/");

      const failing = await start(
        t,
        { ...options, prefix: "b" },
        { max: 1, skipFailedRequests: true },
      );
      await failing.sendSkipped("/wrong");
      assert.equal(await statuses(failing.url, 1), "200");
    });
  }

  // The test runner fails a test for an unhandled rejection.
  test("if Redis fails during a login, only an awaited reset rejects", async (t) => {
    const { proxy, createStore } = await startScene(t);
    const cutOffRedis = () => proxy.turn({ kind: "refuse" });
    const { limit, sendSkipped } = await start(
      t,
      { store: createStore(), prefix: "a" },
      { max: 1, skipSuccessfulRequests: true, work: cutOffRedis },
    );

    await sendSkipped("/");
    // Not awaited on purpose: its failure must not become an unhandled rejection.
    limit.resetKey("ann");
    await assert.rejects(async () => limit.resetKey("ann"), { code: "STORE_UNAVAILABLE" });
  });
}

/** @param hasWindowFunctions whether this version of the plugin accepts a function as `timeWindow`. */
export function fastifyContract(
  fastify: typeof Fastify,
  plugin: typeof fastifyRateLimit,
  hasWindowFunctions = true,
): void {
  const ok = async () => "ok";
  const serve = (app: ReturnType<typeof Fastify>): Promise<string> =>
    app.listen({ host: "127.0.0.1", port: 0 });
  async function create(t: TestContext, options: DropInOptions, settings: object) {
    const store = fastifyRateLimitStore(options);
    const app = fastify({ forceCloseConnections: true });
    t.onTestFinished(async () => {
      await Promise.all([app.close(), store.close()]);
    });
    await app.register(plugin, { timeWindow: "1 hour", keyGenerator: userOf, store, ...settings });
    return { app };
  }

  hostContract(async (t, options, max) =>
    serve((await create(t, options, { max })).app.get("/", ok)),
  );

  test("routes and rateLimit() have their own numbers, bans and skipOnError", async (t) => {
    const { proxy, createStore, sharingWarnings } = await startScene(t);
    const { app } = await create(
      t,
      { store: createStore(), prefix: "a" },
      { global: false, skipOnError: true },
    );

    const numbers = { max: async () => 1, ban: 1, timeWindow: 2 * HOUR_MS };
    const route = (more = {}) => ({ config: { rateLimit: { ...numbers, ...more } } });
    app.get("/route", route(), ok);
    app.get("/function", route(hasWindowFunctions ? { timeWindow: () => 2 * HOUR_MS } : {}), ok);
    for (const groupId of ["", "named"])
      app.get(`/hook${groupId}`, { preHandler: app.rateLimit({ ...numbers, groupId }) }, ok);

    assert.throws(() => app.get("/wrong", route({ timeWindow: "an hour" }), ok), {
      field: "timeWindow",
    });
    assert.equal(sharingWarnings(), 0);

    // This hook has no group, so it shares its count with that of /hook.
    app.rateLimit(numbers);
    assert.equal(sharingWarnings(), 1);

    const url = await serve(app);
    // Each path has its own count for two hours. With `ban: 1`, the second denial is a 403.
    for (const path of ["/route", "/function", "/hook", "/hooknamed"]) {
      assert.equal((await fetch(url + path)).headers.get("x-ratelimit-reset"), "7200", path);
      assert.equal(await statuses(url + path, 3), "200 429 403", path);
    }

    await proxy.turn({ kind: "refuse" });
    // With `skipOnError`, even the banned user passes.
    assert.equal(await statuses(`${url}/route`, 1), "200");
  });
}
