// How much of a quota limitFetch uses, and how often it is denied: four minutes of simulated time for each server.

import assert from "node:assert/strict";
import {
  concurrency,
  createLimiter,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { test, vi } from "vitest";
import { systemTimer } from "../../src/runtime/system.ts";
import {
  type Api,
  bucketApi,
  fixedApi,
  httprateApi,
  legacy,
  nestApi,
  respond,
  secondsUntil,
  tidegateApi,
} from "./api-models.ts";

const STEP_MS = 100;
const MINUTE = { limit: 60, window: "1m" };
/** The calls that a server allows in the four minutes of a run. */
const QUOTA = 4 * MINUTE.limit;

/** Runs two processes with two callers each. */
async function run(api: Api, { rate = "1/s", permits = 5, second = 10 } = {}) {
  vi.useFakeTimers({
    toFake: ["Date", "setTimeout", "clearTimeout"],
    now: Date.UTC(2026, 9, 21, 7, 28, second),
  });
  const limits = [leakyBucket({ rate, queue: 100 }), concurrency({ limit: permits, ttl: "30s" })];
  const limiter = createLimiter({ policies: { api: { limits } } });
  const counts = { served: 0, denied: 0, longestStopMs: 0 };
  let sentAt = Date.now();
  const fetch = async () => {
    sentAt = Date.now();
    const response = await api();
    counts[response.ok ? "served" : "denied"] += 1;
    return response;
  };

  const abort = new AbortController();
  // Both share the counts, but limitFetch sees two limiters, as it would in two processes.
  const processes = [limiter, Object.create(limiter)];
  const callers = [...processes, ...processes].map(async (limiter) => {
    const limited = limitFetch({ limiter, policy: "api", key: "us", fetch });
    for (;;) await limited("https://api.example.com", { signal: AbortSignal.any([abort.signal]) });
  });

  for (let ms = 0; ms < 4 * 60_000; ms += STEP_MS) {
    await new Promise(setImmediate);
    vi.advanceTimersByTime(STEP_MS);
    counts.longestStopMs = Math.max(counts.longestStopMs, Date.now() - sentAt);
  }

  abort.abort();
  await Promise.all(callers.map((caller) => assert.rejects(caller, { name: "AbortError" })));
  return counts;
}

const inSeconds = () => fixedApi((left, endsAt) => legacy(left, secondsUntil(endsAt)));

const SERVERS: Record<string, () => Api> = {
  "a fixed window, as of Fastify": inSeconds,
  "express-rate-limit": () =>
    fixedApi((left, endsAt) => ({
      RateLimit: `"minute";r=${Math.max(left, 0)};t=${secondsUntil(endsAt)}`,
      ...legacy(left, Math.ceil(endsAt / 1_000)),
    })),
  "Flask-Limiter": () =>
    fixedApi((left, endsAt) => ({
      ...legacy(left, Math.ceil(endsAt / 1_000)),
      "Retry-After": secondsUntil(endsAt),
    })),
  "hapi-rate-limit": () =>
    fixedApi((left, endsAt) => ({
      "X-RateLimit-UserRemaining": left,
      "X-RateLimit-UserReset": endsAt,
    })),
  httprate: httprateApi,
  "our slidingWindow": () => tidegateApi(slidingWindow(MINUTE)),
  "our slidingLog": () => tidegateApi(slidingLog(MINUTE)),
};

for (const { rate, servers } of [
  { rate: "1/s", servers: { ...SERVERS, Nest: nestApi } },
  { rate: "2/s", servers: SERVERS },
] as const)
  for (const [name, createApi] of Object.entries(servers))
    test(`trap 70: a policy of ${rate} uses 85 % of the quota, without a denial: ${name}`, async () => {
      const { served, denied } = await run(createApi(), { rate });
      assert.ok(served >= 0.85 * QUOTA, `${served} calls`);
      assert.equal(denied, 0);
    });

for (const [name, createApi] of Object.entries({
  throttled: () => bucketApi("full"),
  "our tokenBucket": () => tidegateApi(tokenBucket({ capacity: 60, refill: "1/s" })),
}))
  test(`an empty bucket stops the calls for two units, not until it is full: ${name}`, async () => {
    const { longestStopMs, denied } = await run(createApi(), { rate: "2/s" });
    assert.ok(longestStopMs < 3_000, `${longestStopMs} ms`);
    assert.equal(denied, 0);
  });

for (const second of [0, 35, 45, 50, 55, 59])
  test(`httprate denies no call of a fast policy that starts at second ${second} of a window`, async () => {
    const { served, denied } = await run(httprateApi(), { rate: "2/s", second });

    assert.ok(served >= 0.85 * QUOTA, `${served} calls`);
    assert.equal(denied, 0);
  });

test("if the reset means the next unit, each process calls too early only twice", async () => {
  const { served, denied } = await run(bucketApi("next unit", 10_000), { rate: "5/s" });
  assert.ok(served >= 80 && denied <= 4, `${served} calls, ${denied} denials`);
});

test("bodies that still stream do not count as calls in flight", async () => {
  const api = inSeconds();
  const stream = async () => {
    const body = new ReadableStream({
      start: (output) => systemTimer.after(20_000, () => output.close()),
    });
    return new Response(body, await api());
  };
  const { served, denied } = await run(stream, { permits: 30 });

  assert.ok(served >= 0.85 * QUOTA, `${served} calls`);
  assert.equal(denied, 0);
});

test("while the pace holds calls back, a unit is left for a call that no response has shown yet", async () => {
  const api = inSeconds();
  const shared = async () => {
    const response = await api();
    // A foreign caller takes the last unit.
    if (response.headers.get("X-RateLimit-Remaining") === "1") await api();
    await new Promise<void>((resolve) => systemTimer.after(300, resolve));
    return response;
  };
  const { served, denied } = await run(shared, { rate: "2/s" });

  assert.ok(served >= 0.85 * QUOTA, `${served} calls`);
  assert.equal(denied, 0);
});

test("denials without a time back off across calls, up to half a minute", async () => {
  const { denied, longestStopMs } = await run(() => respond(429));
  assert.ok(denied <= 20 && longestStopMs < 35_000, `${denied} denials, ${longestStopMs} ms`);
});

for (const { name, status, fields, pauseMs } of [
  {
    name: "Flask-Limiter's ordinary 403",
    status: 403,
    fields: { ...legacy(50, 3_000), "Retry-After": 2_999 },
    pauseMs: 0,
  },
  {
    name: "Flask-Limiter's ordinary 503",
    status: 503,
    fields: { ...legacy(50, 3_000), "Retry-After": 2_999 },
    pauseMs: 0,
  },
  {
    name: "GitHub's secondary limit",
    status: 403,
    fields: { ...legacy(50, 3_000), "Retry-After": 60 },
    pauseMs: 60_000,
  },
  {
    name: "Vault's block",
    status: 429,
    fields: { ...legacy(0, 1), "Retry-After": 90 },
    pauseMs: 90_000,
  },
  {
    name: "a named throttler of Nest",
    status: 429,
    fields: { "Retry-After-long": 60 },
    pauseMs: 60_000,
  },
  {
    name: "hapi's denial",
    status: 429,
    fields: { "X-RateLimit-UserRemaining": -1, "X-RateLimit-UserReset": 9 },
    pauseMs: 9_000,
  },
  {
    name: "koa-ratelimit's reset in the past",
    status: 200,
    fields: legacy(0, 1_700_000_000),
    pauseMs: 1_000,
  },
  {
    name: "a full bucket's reset beside RateLimit",
    status: 200,
    fields: { ...legacy(0, 60), RateLimit: '"a";r=0;t=2' },
    pauseMs: 2_000,
  },
  { name: "a 503 with a wait", status: 503, fields: { "Retry-After": 30 }, pauseMs: 30_000 },
  { name: "a bare 503", status: 503, fields: {}, pauseMs: 0 },
] as const)
  test(`${name} pauses for ${pauseMs} ms`, async () => {
    vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2026, 9, 21) });
    const limiter = createLimiter({ policies: { api: { limits: [slidingLog(MINUTE)] } } });
    const key = { policy: "api", key: "us" } as const;
    const fetch = async () => respond(status, fields);
    await limitFetch({ limiter, ...key, fetch, retries: 0 })("https://api.example.com");
    assert.equal((await limiter.peek(key)).retryAfterMs, pauseMs);
  });

/** Returns a function that makes one call, and returns the pause that its response causes. */
function measurePauses() {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2026, 9, 21) });
  const limiter = createLimiter({ policies: { api: { limits: [slidingLog(MINUTE)] } } });
  const key = { policy: "api", key: "us" } as const;
  return async (head: ResponseInit) => {
    const fetch = async () => new Response(null, head);
    await limitFetch({ limiter, ...key, fetch, retries: 0 })("https://api.example.com");
    const pauseMs = (await limiter.peek(key)).retryAfterMs!;
    vi.advanceTimersByTime(pauseMs);
    return pauseMs;
  };
}

test("the backoff starts anew after a quiet minute", async () => {
  const pauseAfter = measurePauses();
  for (const seconds of [1, 2, 4, 8, 16, 32, 32, 32])
    assert.equal(await pauseAfter({ status: 429 }), 1_000 * seconds);

  vi.advanceTimersByTime(61_000);
  assert.equal(await pauseAfter({ status: 429 }), 1_000);
});

test("the quota of a cache hit causes no pause, and that of a miss does", async () => {
  const pauseAfter = measurePauses();
  for (const { name, hit, miss } of [
    { name: "Age", hit: "1", miss: "0" },
    { name: "X-Cache-Status", hit: "STALE", miss: "EXPIRED" },
    { name: "CF-Cache-Status", hit: "HIT", miss: "DYNAMIC" },
    { name: "X-Cache", hit: "Hit from cloudfront", miss: "Miss from cloudfront" },
    { name: "Cache-Status", hit: "edge; hit", miss: "edge; fwd=stale" },
  ]) {
    const RateLimit = '"api";r=0;t=1800';
    assert.equal(await pauseAfter({ headers: { RateLimit, [name]: hit } }), 0, name);
    assert.equal(await pauseAfter({ headers: { RateLimit, [name]: miss } }), 1_800_000, name);
  }
});
