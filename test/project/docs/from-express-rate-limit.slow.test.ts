// Tests the advice of docs/coming-from/express-rate-limit.md. Each `row` is a row of the page's tables: one application
// uses express-rate-limit with that option, another uses Tidegate as the row says, and both get the same requests. Both
// allow two requests a minute. A request is written as the status that it asks the application for, so [200, 401] is a
// success and then a failed login. `fakeDate()` stops the date three seconds after a full minute, and returns a
// function that moves it.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { stripTypeScriptTypes } from "node:module";
import type { AddressInfo } from "node:net";
import express, { type Request, type RequestHandler, type Response } from "express";
import { rateLimit as expressRateLimit, ipKeyGenerator, type Options } from "express-rate-limit";
import { parseList } from "structured-headers";
import { fixedWindow, type Limiter, memoryStore, slidingWindow } from "tidegate";
import { expressRateLimitStore } from "tidegate/drop-in";
import { clientIp, rateLimit } from "tidegate/express";
import { redisStore } from "tidegate/redis";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import {
  ADA,
  fakeDate,
  inTurn,
  limiterOf,
  rowsOf,
  sharedLimiterOf,
} from "tidegate-test-support/side-by-side";
import { type TestContext, test, vi } from "vitest";

type TidegateOptions = Partial<Parameters<typeof rateLimit>[0]>;

const row = rowsOf("docs/coming-from/express-rate-limit.md");
const TWO_A_MINUTE = { windowMs: 60_000, limit: 2 };
const twoAMinute = fixedWindow({ limit: 2, window: "1m" });
/** Announces that a request for "/never" has arrived. */
const events = new EventEmitter();
const OTHER_CLIENT = { status: 200, from: "192.0.2.9" };
/** From the start of `fakeDate()` to the next full minute. */
const TO_FULL_MINUTE_MS = 57_000;

/** At a full minute, a window by the clock and a window by the first request begin together. */
function stopDateAtFullMinute(): void {
  const pass = fakeDate();
  pass(TO_FULL_MINUTE_MS);
}

/** Serves a middleware. The path is the status of the answer; "/never" gets none. */
async function serve(t: TestContext, middleware: RequestHandler) {
  const app = express().set("trust proxy", 1).set("env", "test").use(middleware);
  app.get("/never", (_req, res) => void events.emit("arrived", res));
  app.get("/:status", (req, res) => {
    res.status(Number(req.params.status)).json(Reflect.get(req, "rateLimit") ?? {});
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  t.onTestFinished(() => server.close().closeAllConnections());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return (path: number | string = 200, from = "192.0.2.1", signal: AbortSignal | null = null) =>
    fetch(`${url}/${path}`, { headers: { "x-forwarded-for": from }, signal });
}

type Get = Awaited<ReturnType<typeof serve>>;

function serveOurs(t: TestContext, options: TidegateOptions = {}) {
  return serve(t, rateLimit({ limiter: limiterOf([twoAMinute]), policy: "api", ...options }));
}

/** Serves express-rate-limit and Tidegate, in that order, each with its options. */
function serveBoth(
  t: TestContext,
  theirOptions: Partial<Options> = {},
  ourOptions: TidegateOptions = {},
) {
  return Promise.all([
    serve(t, expressRateLimit({ ...TWO_A_MINUTE, ...theirOptions })),
    serveOurs(t, ourOptions),
  ]);
}

/** A request, given by the status that it asks for, and perhaps by the address of its client. */
type Ask = number | { status: number; from: string };

/** Sends requests one after the other, and returns the statuses of their answers. */
function send(get: Get, requests: readonly Ask[]): Promise<number[]> {
  return inTurn(requests, async (ask) => {
    const response = await (typeof ask === "number" ? get(ask) : get(ask.status, ask.from));
    return response.status;
  });
}

const sendPlain = (get: Get, { times }: { times: number }) => send(get, Array(times).fill(200));

async function assertBoth(apps: readonly Get[], requests: Ask[], expected: number[]) {
  for (const app of apps) assert.deepEqual(await send(app, requests), expected);
}

/** Compiles the page's first block into a function, which takes its imports and returns its two middlewares. */
function compilePage(redisPort: number) {
  const { code } = codeBlocks("docs/coming-from/express-rate-limit.md")[0]!;
  const body = stripTypeScriptTypes(code)
    .replaceAll(/^import .*/gm, "")
    .replace("6379", `${redisPort}`);
  return new Function(
    "rateLimit",
    "redisStore",
    "expressRateLimitStore",
    `${body}; return [api, login];`,
  );
}

test("the two middlewares of the page answer as with their own stores, although Redis is down", async (t) => {
  const pageMiddlewares = compilePage(await freePort());
  const dropIn: typeof expressRateLimitStore = (options) => {
    const store = expressRateLimitStore(options);
    t.onTestFinished(store.shutdown);
    return store;
  };
  // Without the two stores, express-rate-limit counts in its own memory.
  const none = () => undefined;
  const apps = [
    await serve(t, pageMiddlewares(expressRateLimit, none, none)),
    await serve(t, pageMiddlewares(expressRateLimit, redisStore, dropIn)),
  ];

  // Only failed logins count, and the page allows five.
  const logins = [...Array(6).fill(200), ...Array(5).fill(401)];
  await assertBoth(apps, [...logins, 200], [...logins, 429]);
});

test("with the drop-in store, a window starts with the first request of a client", async (t) => {
  const pass = fakeDate();
  const store = expressRateLimitStore({
    store: memoryStore({ clock: { now: () => 1_000 * Date.now() } }),
  });
  const apps = [
    await serve(t, expressRateLimit(TWO_A_MINUTE)),
    await serve(t, expressRateLimit({ ...TWO_A_MINUTE, store })),
  ];
  await assertBoth(apps, [200, 200, 200], [200, 200, 429]);

  pass(59_999);
  await assertBoth(apps, [200], [429]);

  pass(1);
  await assertBoth(apps, [200], [200]);
});

row("`windowMs`, `limit`", async (t) => {
  const pass = fakeDate();
  const limiter = limiterOf([slidingWindow({ limit: 2, window: "1m" })]);
  const [original, fixed] = await serveBoth(t);
  const sliding = await serve(t, rateLimit({ limiter, policy: "api" }));
  for (const app of [original, fixed, sliding]) {
    assert.deepEqual(await sendPlain(app, { times: 3 }), [200, 200, 429]);
  }

  pass(TO_FULL_MINUTE_MS);
  assert.deepEqual(await sendPlain(original, { times: 1 }), [429]);
  assert.deepEqual(
    await sendPlain(fixed, { times: 1 }),
    [200],
    "it starts anew at the full minute",
  );
  assert.deepEqual(await sendPlain(sliding, { times: 1 }), [429]);

  pass(30_000);
  assert.deepEqual(await sendPlain(original, { times: 2 }), [200, 200]);
  await sendPlain(fixed, { times: 2 });
  assert.deepEqual(await sendPlain(sliding, { times: 2 }), [200, 200]);
});

row("`limit` as a function", async (t) => {
  fakeDate();
  const limit = (req: Request) => (req.ip === OTHER_CLIENT.from ? 1 : 2);
  const apps = await serveBoth(
    t,
    { limit },
    { limits: (req) => [{ ...twoAMinute, limit: limit(req) }] },
  );
  await assertBoth(apps, [OTHER_CLIENT, OTHER_CLIENT, 200, 200], [200, 429, 200, 200]);
});

row("`keyGenerator`, `ipKeyGenerator`", async (t) => {
  fakeDate();
  const keyGenerator = (req: Request) => `${req.path} ${ipKeyGenerator(req.ip!)}`;
  const apps = await serveBoth(
    t,
    { keyGenerator },
    { key: (req) => `${req.path} ${clientIp(req)}` },
  );
  await assertBoth(apps, [200, 200, 200, 201, OTHER_CLIENT], [200, 200, 429, 201, 200]);
});

row("`ipv6Subnet`, 56 by default", async (t) => {
  fakeDate();
  // The first three networks share a /56, but no two share a /64.
  const requests = ["1", "2", "3", "100"].map((net) => ({
    status: 200,
    from: `2001:db8:0:${net}::1`,
  }));
  await assertBoth(await serveBoth(t, {}, { ipv6Prefix: 56 }), requests, [200, 200, 429, 200]);
  await assertBoth(await serveBoth(t, { ipv6Subnet: 64 }), requests, [200, 200, 200, 200]);
});

row("`skip`", async (t) => {
  fakeDate();
  const skip = (req: Request) => req.path === "/201";
  await assertBoth(
    await serveBoth(t, { skip }, { skip }),
    [201, 200, 200, 200, 201],
    [201, 200, 200, 429, 201],
  );
});

/** Sends a request that the client aborts before its answer. */
async function abort(get: Get): Promise<void> {
  const controller = new AbortController();
  const arrived = once(events, "arrived");
  const failed = get("never", undefined, controller.signal).catch(() => undefined);
  const closed = once((await arrived)[0], "close");
  controller.abort();
  await Promise.all([failed, closed]);
}

row("`skipFailedRequests`", async (t) => {
  fakeDate();
  const refundWhen = (_req: Request, res: Response) =>
    !res.writableFinished || res.statusCode >= 400;
  const apps = await serveBoth(t, { skipFailedRequests: true }, { refundWhen });
  await inTurn(apps, abort);
  await assertBoth(apps, [500, 404, 200, 200, 200], [500, 404, 200, 200, 429]);
});

row("`skipSuccessfulRequests`", async (t) => {
  fakeDate();
  const refundWhen = (_req: Request, res: Response) => res.writableFinished && res.statusCode < 400;
  const apps = await serveBoth(t, { skipSuccessfulRequests: true }, { refundWhen });
  await inTurn(apps, abort);
  await assertBoth(apps, [200, 200, 200, 401, 200], [200, 200, 200, 401, 429]);
});

row("`handler`, `message`, `statusCode`", async (t) => {
  fakeDate();
  const onDenied = (_req: Request, res: Response) => res.status(503).send("later");
  const readDenial = async (get: Get) => {
    await sendPlain(get, { times: 2 });
    const response = await get();
    return `${response.status} ${await response.text()}`;
  };

  for (const app of await serveBoth(t, { statusCode: 503, message: "later" }, { onDenied })) {
    assert.equal(await readDenial(app), "503 later");
  }

  const [theirDefault, ourDefault] = await serveBoth(t);
  assert.match(await readDenial(theirDefault), /^429 Too many/);
  assert.match(await readDenial(ourDefault), /^429 \{"type":/);
});

row(['`standardHeaders: "draft-8"`', "`identifier`"], async (t) => {
  stopDateAtFullMinute();
  const limiter = limiterOf([{ ...twoAMinute, name: "basic" }]);
  const apps = await serveBoth(t, { standardHeaders: "draft-8", identifier: "basic" }, { limiter });
  const [theirs, ours] = await inTurn(apps, async (get) => {
    const { headers } = await get();
    const state = parseList(headers.get("ratelimit")!);
    const policy = parseList(headers.get("ratelimit-policy")!);
    // Only express-rate-limit adds the partition key, `pk`. Remove it, and compare the rest.
    const [, parameters] = policy[0]!;
    const hadKey = parameters.delete("pk");
    return { state, policy, hadKey };
  });
  assert.deepEqual(theirs, { ...ours, hadKey: true });
  assert.equal(ours!.hadKey, false);
});

row('`standardHeaders: true`, `"draft-7"`', async (t) => {
  stopDateAtFullMinute();
  for (const { standardHeaders, headers } of [
    { standardHeaders: true, headers: "draft-6" },
    { standardHeaders: "draft-7", headers: "draft-7" },
  ] as const) {
    const [theirs, ours] = await inTurn(
      await serveBoth(t, { standardHeaders }, { headers }),
      async (get) => [...(await get()).headers].filter(([name]) => name.startsWith("ratelimit")),
    );
    assert.notDeepEqual(ours, []);
    assert.deepEqual(ours, theirs);
  }
});

row("`legacyHeaders`, on by default", async (t) => {
  stopDateAtFullMinute();
  const readFields = async (get: Get) => {
    const { headers } = await get();
    const field = (name: string) => headers.get(`x-ratelimit-${name}`);
    return { limit: field("limit"), remaining: field("remaining"), reset: field("reset") };
  };

  const inUnixTime = { limit: "2", remaining: "1", reset: `${Date.now() / 1_000 + 60}` };
  for (const app of await serveBoth(t, {}, { legacyHeaders: "unix-time" })) {
    assert.deepEqual(await readFields(app), inUnixTime);
  }

  const inSeconds = await serveOurs(t, { legacyHeaders: true });
  assert.deepEqual(await readFields(inSeconds), { limit: "2", remaining: "1", reset: "60" });

  const byDefault = await serveOurs(t);
  assert.deepEqual(await readFields(byDefault), { limit: null, remaining: null, reset: null });
});

row("`store`", async (t) => {
  // This row needs Redis, and only TIDEGATE_TEST_WITHOUT_REDIS=1 leaves that out. row() has no option `skip`.
  if (withoutRedis) return t.skip(withoutRedis);
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const limits = [{ ...twoAMinute, window: "36500d" }];
  const serveOnRedis = () => serveOurs(t, { limiter: sharedLimiterOf(t, redis.url, { limits }) });
  const firstNode = await serveOnRedis();
  const secondNode = await serveOnRedis();

  assert.deepEqual(await sendPlain(firstNode, { times: 2 }), [200, 200]);
  assert.deepEqual(await sendPlain(secondNode, { times: 2 }), [429, 429]);
});

row("`passOnStoreError`", async (t) => {
  vi.spyOn(console, "error").mockImplementation(() => {});
  const url = `redis://127.0.0.1:${await freePort()}`;
  const failing = () => ({
    increment: () => Promise.reject(new Error("down")),
    decrement() {},
    resetKey() {},
  });
  const shared = (options: object): Limiter =>
    sharedLimiterOf(t, url, { limits: [twoAMinute], ...options });
  const [theirsClosed, oursClosed] = await serveBoth(
    t,
    { store: failing() },
    { limiter: shared({ onStoreFailure: "deny" }) },
  );
  const open = await serveBoth(
    t,
    { store: failing(), passOnStoreError: true },
    { limiter: shared({ onStoreFailure: "allow" }) },
  );

  assert.equal((await theirsClosed()).status, 500);
  assert.equal((await oursClosed()).status, 503);
  await assertBoth(open, [200], [200]);
});

row("`validate`", async (t) => {
  const codes: string[] = [];
  const onWarning = ({ code }: { code: string }) => void codes.push(code);
  vi.spyOn(console, "error").mockImplementation(onWarning);
  const ours = rateLimit({ limiter: limiterOf([twoAMinute]), policy: "api", onWarning });
  // Each trusts nobody.
  for (const app of [
    express().set("trust proxy", false).use(expressRateLimit(TWO_A_MINUTE)),
    express().set("trust proxy", 0).use(ours),
  ]) {
    const get = await serve(t, app);
    await get();
  }
  assert.deepEqual(codes, ["ERR_ERL_UNEXPECTED_X_FORWARDED_FOR", "TIDEGATE_FORWARDED_FOR_IGNORED"]);
});

row(["`resetKey(key)`, `getKey(key)`", "`req.rateLimit.used`, `.resetTime`"], async (t) => {
  stopDateAtFullMinute();
  const original = expressRateLimit(TWO_A_MINUTE);
  const limiter = limiterOf([twoAMinute]);
  const apps = [await serve(t, original), await serve(t, rateLimit({ limiter, policy: "api" }))];

  const [info, decision] = await inTurn(apps, async (get) =>
    JSON.parse(await (await get()).text()),
  );
  assert.equal(info.used, decision.limit - decision.remaining);
  assert.equal(Date.parse(info.resetTime), Date.now() + decision.resetAfterMs);

  const client = { ...ADA, key: "192.0.2.1" };
  assert.equal((await original.getKey(client.key))!.totalHits, 1);
  assert.equal((await limiter.peek({ ...client, cost: 0 })).remaining, 1);

  await Promise.all([original.resetKey(client.key), limiter.reset(client)]);
  await assertBoth(apps, [200, 200, 200], [200, 200, 429]);
});
