// How long limitFetch pauses a key after one response. It reads the wait from the headers that real servers send, and
// backs off if a denial states none. The limiter's own limit is never reached here, so the `retryAfterMs` of a peek is
// the length of the pause. legacyHeaders() takes the remaining calls and the reset in seconds.

import assert from "node:assert/strict";
import { createLimiter, slidingLog } from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { test, vi } from "vitest";
import { legacyHeaders, respond } from "./api-models.ts";

/** Returns a function that makes one call with the given response, and returns the pause that follows. */
function createCaller() {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2026, 9, 21) });
  const limits = [slidingLog({ limit: 60, window: "1m" })];
  const limiter = createLimiter({ policies: { api: { limits } } });
  const request = { policy: "api", key: "us" } as const;

  return async (response: Response) => {
    const fetch = async () => response;
    await limitFetch({ limiter, ...request, fetch, retries: 0 })("https://api.example.com");
    return (await limiter.peek(request)).retryAfterMs!;
  };
}

const RESPONSES = [
  {
    name: "Flask-Limiter's ordinary 403",
    status: 403,
    fields: { ...legacyHeaders(50, 3_000), "Retry-After": 2_999 },
    pauseMs: 0,
  },
  {
    name: "Flask-Limiter's ordinary 503",
    status: 503,
    fields: { ...legacyHeaders(50, 3_000), "Retry-After": 2_999 },
    pauseMs: 0,
  },
  {
    name: "GitHub's secondary limit",
    status: 403,
    fields: { ...legacyHeaders(50, 3_000), "Retry-After": 60 },
    pauseMs: 60_000,
  },
  {
    name: "Vault's block",
    status: 429,
    fields: { ...legacyHeaders(0, 1), "Retry-After": 90 },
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
    fields: legacyHeaders(0, 1_700_000_000),
    pauseMs: 1_000,
  },
  {
    name: "a full bucket's reset beside RateLimit",
    status: 200,
    fields: { ...legacyHeaders(0, 60), RateLimit: '"a";r=0;t=2' },
    pauseMs: 2_000,
  },
  { name: "a 503 with a wait", status: 503, fields: { "Retry-After": 30 }, pauseMs: 30_000 },
  { name: "a bare 503", status: 503, fields: {}, pauseMs: 0 },
];

for (const { name, status, fields, pauseMs } of RESPONSES) {
  test(`${name} pauses for ${pauseMs} ms`, async () => {
    const call = createCaller();
    assert.equal(await call(respond(status, fields)), pauseMs);
  });
}

/** Like createCaller(), but each call also waits out its pause. */
function createPatientCaller() {
  const call = createCaller();
  return async (head: ResponseInit) => {
    const pauseMs = await call(new Response(null, head));
    vi.advanceTimersByTime(pauseMs);
    return pauseMs;
  };
}

test("the backoff starts anew after a quiet minute", async () => {
  const pauseAfter = createPatientCaller();
  for (const seconds of [1, 2, 4, 8, 16, 32, 32, 32])
    assert.equal(await pauseAfter({ status: 429 }), 1_000 * seconds);

  vi.advanceTimersByTime(61_000);
  assert.equal(await pauseAfter({ status: 429 }), 1_000);
});

test("the quota of a cache hit causes no pause, and that of a miss does", async () => {
  const pauseAfter = createPatientCaller();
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
