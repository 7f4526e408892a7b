// limitRequests() is the short form of the middleware. It takes a limit and a window, and creates its own limiter,
// where the long form rateLimit() takes a limiter and a policy. The same tests run against a real server of each
// framework that has the short form.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import type { RequestListener, Server } from "node:http";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import Fastify from "fastify";
import { Hono } from "hono";
import Koa from "koa";
import type { Limiter } from "tidegate";
import { memoryStore, slidingWindow } from "tidegate";
import * as forExpress from "tidegate/express";
import * as forFastify from "tidegate/fastify";
import * as forFetch from "tidegate/fetch";
import * as forHono from "tidegate/hono";
import { wrapStore } from "tidegate/internal";
import * as forKoa from "tidegate/koa";
import * as forNext from "tidegate/next";
import { redisStore } from "tidegate/redis";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { asDevServer } from "tidegate-test-support/dev-server";
import { describe, it, type TestContext, vi } from "vitest";
import { COUNT_NODES_MS } from "../../../coordination/hybrid/hybrid-nodes.ts";
import { createFaultyStore } from "../../../support/faulty-store.ts";
import { createManualClock } from "../../../support/manual-clock.ts";
import { listen } from "../../adapter.ts";
import { get } from "../../contract-setup.ts";

type Options = forExpress.RequestLimit & {
  key?: () => string;
  cost?: number;
  skip?: () => boolean;
};
type CreateApplication = (options: Options) => Promise<RequestListener | Server>;

/** Nothing listens on this port. */
const UNREACHABLE_URL = "redis://127.0.0.1:1";

const hello = () => new Response("Hello");

/** Serves a fetch handler with node:http, and leaves the global Request and Response as they are. */
const toListener = (handler: Parameters<typeof getRequestListener>[0]) =>
  getRequestListener(handler, { overrideGlobalObjects: false });

function closeWithTest<Middleware extends { limiter: Limiter }>(
  middleware: Middleware,
): Middleware {
  closeAfterTest(middleware.limiter);
  return middleware;
}

const FRAMEWORKS: Record<string, CreateApplication> = {
  Express: async (options) =>
    express().use(closeWithTest(forExpress.limitRequests(options)), (_req, res) => res.end()),
  async Fastify(options) {
    const app = Fastify();
    await app.register(closeWithTest(forFastify.limitRequests({ ...options, hook: "preHandler" })));
    await app.get("/", async () => "Hello").ready();
    return app.server;
  },
  Hono: async (options) =>
    toListener(new Hono().use(closeWithTest(forHono.limitRequests(options))).get("/", hello).fetch),
  Koa: async (options) =>
    new Koa()
      .use(closeWithTest(forKoa.limitRequests(options)))
      .use((ctx) => Object.assign(ctx, { body: "Hello" }))
      .callback(),
  fetch: async (options) => toListener(closeWithTest(forFetch.limitRequests(hello, options))),
  "Next.js": async (options) =>
    toListener(closeWithTest(forNext.limitRequests(hello, { ...options, trustProxy: 1 }))),
};

type Limit<Request> = forExpress.OwnLimiter<Request>;
/** Runs in the route's handler. `login` has checked the request first, and `site` after it. */
type Handle = <Request>(login: Limit<Request>, request: Request) => Promise<void>;
type CreateWithTwoLimits = (
  login: Options,
  site: Options,
  handle: Handle,
) => Promise<RequestListener | Server>;

const WITH_TWO_LIMITS: Record<string, CreateWithTwoLimits> = {
  async Express(first, second, handle) {
    const login = forExpress.limitRequests(first);
    return express().use(login, forExpress.limitRequests(second), async (req, res) => {
      await handle(login, req);
      res.end();
    });
  },
  async Fastify(first, second, handle) {
    const login = forFastify.limitRequests(first);
    const app = Fastify();
    await app.register(login).register(forFastify.limitRequests(second));
    await app.get("/", (request) => handle(login, request).then(() => "Hello")).ready();
    return app.server;
  },
  async Hono(first, second, handle) {
    const login = forHono.limitRequests(first);
    const app = new Hono().use(login, forHono.limitRequests(second));
    return toListener(app.get("/", (c) => handle(login, c).then(hello)).fetch);
  },
  async Koa(first, second, handle) {
    const login = forKoa.limitRequests(first);
    return new Koa()
      .use(login)
      .use(forKoa.limitRequests(second))
      .use(async (ctx) => {
        await handle(login, ctx);
        ctx.body = "Hello";
      })
      .callback();
  },
  async fetch(first, second, handle) {
    const route = (request: Request): Promise<Response> => handle(login, request).then(hello);
    const login = forFetch.limitRequests(forFetch.limitRequests(route, second), first);
    return toListener(login);
  },
  async "Next.js"(first, second, handle) {
    const route = (request: Request): Promise<Response> => handle(login, request).then(hello);
    const login = forNext.limitRequests(forNext.limitRequests(route, second), {
      ...first,
      trustProxy: 1,
    });
    return toListener(login);
  },
};

const WRONG_OPTIONS: [options: object, field: string, message: RegExp][] = [
  [{ store: memoryStore() }, "name", /keep the counts of different limits apart/],
  [{ store: undefined }, "name", /a name such as "login"/],
  [{ name: "log in" }, "name", /"log in"/],
  [{ limit: undefined }, "limit", /got nothing/],
  [{ window: 60_000 }, "window", /60000/],
  [{ windowMs: 60_000 }, "windowMs", /of limitRequests.*"window"|windowMs -> window: "1m"/],
  [{ policy: "api" }, "policy", /rateLimit\(\)/],
  [{ plan: "pro" }, "plan", /rateLimit\(\)/],
  [{ limits: [slidingWindow({ limit: 9, window: "1d" })] }, "limits", /a function/],
  [{ limit: () => 5, limits: () => [] }, "limits", /left out if limit is a function/],
  [{ onWarning: "log" }, "onWarning", /a function/],
  [{ timeout: "5s" }, "timeout", /^timeout must be .* at most 1s/],
  [{ onStoreFailure: "block" }, "onStoreFailure", /^onStoreFailure must be .*deny/],
  [{ maxBytes: -1 }, "maxBytes", /^maxBytes must be/],
  [{ coordination: "gossip" }, "coordination", /^coordination must be central or hybrid/],
  [{ coordination: null }, "coordination", /got null/],
  [{ coordination: "hybrid" }, "coordination", /got no store.*leave coordination out/],
  [{ coordination: "central", store: undefined, name: "api" }, "coordination", /got no store/],
  [{ coordination: "hybrid", store: memoryStore(), name: "api" }, "coordination", /a memory store/],
];

for (const [framework, createApplication] of Object.entries(FRAMEWORKS)) {
  describe(`limitRequests in ${framework}`, () => {
    /** Starts an application, and returns a function that sends it one request. */
    async function start(t: TestContext, options: Options) {
      const server = await listen(await createApplication(options));
      t.onTestFinished(server.close);
      return () => get(server);
    }

    it("denies the requests above the limit, and names the limit in the headers", async (t) => {
      const send = await start(t, { limit: 2, window: "1h" });
      for (const expected of [200, 200, 429]) {
        const { status, headers } = await send();
        assert.equal(status, expected);
        assert.equal(headers.get("ratelimit-policy"), '"2-per-1h";q=2;w=3600');
      }
    });

    it("takes the other options of the middleware", async (t) => {
      let user = "ada";
      const send = await start(t, { limit: 2, window: "1.5h", cost: 2, key: () => user });
      assert.equal((await send()).status, 200);
      assert.equal((await send()).status, 429);

      user = "bob";
      assert.equal((await send()).status, 200);
    });

    it("shares a count only between limits with the same store and name", async (t) => {
      const store = memoryStore();

      // Each row starts a new application with a limit of 1, and sends it one request.
      for (const { options, expected } of [
        { options: {}, expected: 200 },
        { options: {}, expected: 200 },
        { options: { store, name: "login" }, expected: 200 },
        { options: { store, name: "login" }, expected: 429 },
        { options: { store, name: "signup" }, expected: 200 },
        { options: { store: memoryStore(), name: "login" }, expected: 200 },
      ] as const) {
        const send = await start(t, { limit: 1, window: "1h", ...options });
        assert.equal((await send()).status, expected);
      }
    });

    it("takes a function of the request as its limit", async (t) => {
      let allowed = 1;
      const limit = async (request: unknown) => (request instanceof Object ? allowed : 0);
      const send = await start(t, { limit, window: "1h" });
      assert.deepEqual([(await send()).status, (await send()).status], [200, 429]);

      allowed = 2;
      const { status, headers } = await send();
      assert.deepEqual([status, (await send()).status], [200, 429]);
      assert.equal(headers.get("ratelimit-policy"), '"requests-per-1h";q=2;w=3600');
    });

    it("rejects another limit with the same store, name and window", async () => {
      const first = { limit: 100, window: "1h", store: memoryStore(), name: "api" };
      await createApplication(first);

      await assert.rejects(createApplication({ ...first, limit: 5, window: "60m" }), {
        field: "name",
        message: /"api" already belongs to a limit of 100 .* its own name/,
      });
      for (const change of [{ name: "login" }, { window: "1m" }, { store: memoryStore() }]) {
        await createApplication({ ...first, limit: 5, ...change });
      }
    });

    it("compares functions as limits by their identity", async () => {
      const limitOf = (size: number) => () => size;
      const first = { limit: limitOf(100), window: "1h", store: memoryStore(), name: "api" };
      await createApplication(first);
      await createApplication(first);

      await assert.rejects(createApplication({ ...first, limit: limitOf(5) }), { field: "name" });
    });

    it("warns of another limit with the same count under NODE_ENV=development", async (t) => {
      asDevServer(t);
      const codes: string[] = [];
      const onWarning = ({ code }: { code: string }) => codes.push(code);
      const options = { window: "1h", store: memoryStore(), name: "api", onWarning };
      for (const limit of [100, 100, 5, 5]) await createApplication({ ...options, limit });

      assert.deepEqual(codes, ["TIDEGATE_SHARED_COUNT"]);
    });

    it("counts a request once if it passes two equal limits", async (t) => {
      const options = {
        limit: 2,
        window: "1h",
        store: memoryStore(),
        name: "api",
        key: () => "ada",
      };
      const server = await listen(
        await WITH_TWO_LIMITS[framework]!(options, options, async () => {}),
      );
      t.onTestFinished(server.close);

      for (const expected of [200, 200, 429]) assert.equal((await get(server)).status, expected);
    });

    it("gives each new application its own count under NODE_ENV=development", async (t) => {
      asDevServer(t);

      const newStores = [() => ({}), () => ({ store: memoryStore() })];
      for (const newStore of [...newStores, ...newStores]) {
        const send = await start(t, { limit: 1, window: "1h", name: "login", ...newStore() });
        assert.equal((await send()).status, 200);
        assert.equal((await send()).status, 429);
      }
    });

    it("still limits without its Redis, unless onStoreFailure chooses otherwise", async (t) => {
      for (const { onStoreFailure, expected } of [
        { onStoreFailure: undefined, expected: [200, 429] },
        { onStoreFailure: "allow", expected: [200, 200] },
        { onStoreFailure: "deny", expected: [503, 503] },
      ] as const) {
        const store = redisStore({ url: UNREACHABLE_URL });
        const options = { store, name: randomUUID(), onStoreFailure, onWarning() {} };
        const send = await start(t, { limit: 1, window: "1h", ...options });

        assert.deepEqual([(await send()).status, (await send()).status], expected);
      }
    });

    it("asks a shared store about each request, unless the coordination is hybrid", async (t) => {
      vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date", "performance"] });

      for (const { coordination, expectedChecks } of [
        { coordination: undefined, expectedChecks: 3 },
        { coordination: "central", expectedChecks: 3 },
        { coordination: "hybrid", expectedChecks: 1 },
      ] as const) {
        const store = createFaultyStore(createManualClock());
        const options = { store: wrapStore(store), name: "api", coordination };
        const send = await start(t, { limit: 100, window: "1m", ...options });

        // A new process gives no credit until it has counted the others.
        await send();
        await vi.advanceTimersByTimeAsync(COUNT_NODES_MS);
        await send();
        const { headers } = await send();

        assert.equal(store.calls.filter((call) => call === "check").length, expectedChecks);
        assert.equal(headers.get("ratelimit-policy"), '"api";q=100;w=60');
      }
    });

    /** The second limit counts under another key, so the request's last decision does not have that of the first. */
    async function startWithTwoLimits(t: TestContext, login: Options, handle: Handle) {
      const site = { limit: 100, window: "1h", key: () => "everybody" };
      const server = await listen(await WITH_TWO_LIMITS[framework]!(login, site, handle));
      t.onTestFinished(server.close);
      return async () => (await get(server)).status;
    }

    it("lets a handler reset the key that the limit has counted", async (t) => {
      let isRightPassword = true;
      const send = await startWithTwoLimits(
        t,
        { limit: 1, window: "1h" },
        async (login, request) => {
          if (isRightPassword)
            await login.limiter.reset({ policy: login.policy, key: login.keyOf(request)! });
        },
      );
      assert.deepEqual([await send(), await send()], [200, 200]);

      isRightPassword = false;
      assert.deepEqual([await send(), await send()], [200, 429]);
    });

    it("has no key for a request that it has skipped", async (t) => {
      const keys: unknown[] = [];
      const options = { limit: 1, window: "1h", skip: () => true };
      const send = await startWithTwoLimits(t, options, async (login, request) => {
        keys.push(login.keyOf(request));
      });

      assert.equal(await send(), 200);
      assert.deepEqual(keys, [undefined]);
    });

    it("rejects wrong options at start, by their name", async () => {
      for (const [options, field, message] of WRONG_OPTIONS) {
        const created = createApplication({ limit: 1, window: "1h", ...options });
        await assert.rejects(created, { code: "INVALID_OPTION", field, message });
      }
    });
  });
}

it("limitRequests sends the warnings of its store to onWarning", async () => {
  const store = redisStore({ url: UNREACHABLE_URL });
  const warned = Promise.withResolvers<string>();
  const limited = forFetch.limitRequests(hello, {
    limit: 1,
    window: "1h",
    store,
    name: "api",
    key: () => "ada",
    onWarning: ({ code }) => warned.resolve(code),
  });
  closeAfterTest(limited.limiter);

  assert.equal((await limited(new Request("http://localhost"))).status, 200);
  assert.match(await warned.promise, /^TIDEGATE_STORE_/);
});

it("limitRequests passes its timeout on to its policy", async () => {
  for (const { expectedMs, ...given } of [
    { expectedMs: 250 },
    { coordination: "hybrid", expectedMs: 500 },
    { timeout: "20ms", expectedMs: 20 },
  ] as const) {
    const store = redisStore({ url: UNREACHABLE_URL });
    const options = { limit: 1, window: "1h", store, name: "api", onWarning() {}, ...given };

    const { limiter, policy } = forExpress.limitRequests(options);

    assert.equal(limiter.describe(policy).timeoutMs, expectedMs);
    await limiter.close();
  }
});

it("the long form points to limitRequests if it gets the numbers of a limit", () => {
  const createMiddlewares = [
    forExpress.rateLimit,
    forFastify.rateLimit,
    forFastify.rateLimitHook,
    forHono.rateLimit,
    forKoa.rateLimit,
    (options: never) => forFetch.withRateLimit(hello, options),
    (options: never) => forNext.withRateLimit(hello, options),
  ];
  for (const create of createMiddlewares) {
    for (const options of [{ limit: 100 }, { windowMs: 60_000, max: 100 }]) {
      assert.throws(() => create(options as never), /limitRequests\(\{ limit: 100/);
    }
  }
});

it("reuses the limiter of a named limit in a dev server only for the same Redis and prefix", (t) => {
  asDevServer(t);
  function create(prefix: string) {
    const store = redisStore({ url: UNREACHABLE_URL, prefix });
    const { limiter } = forExpress.limitRequests({
      limit: 1,
      window: "1h",
      name: "reloaded",
      store,
      onWarning() {},
    });
    t.onTestFinished(() => limiter.close());
    return limiter;
  }

  assert.equal(create("first:"), create("first:"));
  assert.notEqual(create("first:"), create("second:"));
});

it("two stores with one URL have the same counts, until the first limit is closed", async () => {
  const create = (limit: number, prefix = "shop") => {
    const store = redisStore({ url: UNREACHABLE_URL, prefix });
    return closeWithTest(
      forExpress.limitRequests({ limit, window: "1h", store, name: "api", onWarning() {} }),
    );
  };
  const first = create(100);

  assert.throws(() => create(5), { field: "name" });
  create(5, "staging");
  await first.limiter.close();
  create(5);
});

it("a function for the limit receives the response in Express, and the key in Fastify", async (t) => {
  const inExpress = forExpress.limitRequests({
    limit: (_req, res) => res.app.locals.limit,
    window: "1h",
  });
  const app = express().use(inExpress, (_req, res) => res.end());
  app.locals.limit = 7;
  const server = await listen(app);
  t.onTestFinished(server.close);
  assert.match(String((await get(server)).headers.get("ratelimit-policy")), /q=7;/);

  const inFastify = forFastify.limitRequests({
    limit: (_request, key) => key.length,
    window: "1h",
    key: () => "ada",
  });
  const { headers } = await Fastify().register(inFastify).inject("/");
  assert.match(String(headers["ratelimit-policy"]), /q=3;/);
});
