// limitFetch paces outgoing calls by its own policy, and pauses them when the headers of a response say that the
// server's quota is running out. These tests call models of real servers for four minutes of simulated time. The
// callers should use most of the quota, and never be denied.
// Needs its own process: it replaces the timers.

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
  legacyHeaders,
  nestApi,
  respond,
  secondsUntil,
  tidegateApi,
} from "./api-models.ts";

const STEP_MS = 100;
const PER_MINUTE = { limit: 60, window: "1m" };
/** The calls that a server allows in the four minutes of a run. */
const QUOTA = 4 * PER_MINUTE.limit;
const MIN_SERVED = 0.85 * QUOTA;

/** Runs two processes with two callers each. `longestStopMs` is the longest time in which none sent a call. */
async function callForFourMinutes(api: Api, { rate = "1/s", permits = 5, startSecond = 10 } = {}) {
  vi.useFakeTimers({
    toFake: ["Date", "setTimeout", "clearTimeout"],
    now: Date.UTC(2026, 9, 21, 7, 28, startSecond),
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
  // Both share the counts, but limitFetch sees two objects, as it would in two processes.
  const limiterOfOtherProcess = Object.create(limiter);
  const processes = [limiter, limiterOfOtherProcess];
  const callers = [...processes, ...processes].map(async (limiter) => {
    const limited = limitFetch({ limiter, policy: "api", key: "us", fetch });
    for (;;) await limited("https://api.example.com", { signal: AbortSignal.any([abort.signal]) });
  });

  for (let ms = 0; ms < 4 * 60_000; ms += STEP_MS) {
    // setImmediate is not faked. It lets the callers run until each waits for a timer.
    await new Promise(setImmediate);
    vi.advanceTimersByTime(STEP_MS);
    counts.longestStopMs = Math.max(counts.longestStopMs, Date.now() - sentAt);
  }

  abort.abort();
  await Promise.all(callers.map((caller) => assert.rejects(caller, { name: "AbortError" })));
  return counts;
}

const fixedWindowApi = () => fixedApi((left, endsAt) => legacyHeaders(left, secondsUntil(endsAt)));

const SERVERS: Record<string, () => Api> = {
  "a fixed window, as of Fastify": fixedWindowApi,
  "express-rate-limit": () =>
    fixedApi((left, endsAt) => ({
      RateLimit: `"minute";r=${Math.max(left, 0)};t=${secondsUntil(endsAt)}`,
      ...legacyHeaders(left, Math.ceil(endsAt / 1_000)),
    })),
  "Flask-Limiter": () =>
    fixedApi((left, endsAt) => ({
      ...legacyHeaders(left, Math.ceil(endsAt / 1_000)),
      "Retry-After": secondsUntil(endsAt),
    })),
  "hapi-rate-limit": () =>
    fixedApi((left, endsAt) => ({
      "X-RateLimit-UserRemaining": left,
      "X-RateLimit-UserReset": endsAt,
    })),
  httprate: httprateApi,
  "our slidingWindow": () => tidegateApi(slidingWindow(PER_MINUTE)),
  "our slidingLog": () => tidegateApi(slidingLog(PER_MINUTE)),
};

for (const { rate, servers } of [
  { rate: "1/s", servers: { ...SERVERS, Nest: nestApi } },
  { rate: "2/s", servers: SERVERS },
] as const)
  for (const [name, createApi] of Object.entries(servers))
    test(`a policy of ${rate} uses 85 % of the quota, without a denial: ${name}`, async () => {
      const { served, denied } = await callForFourMinutes(createApi(), { rate });
      assert.ok(served >= MIN_SERVED, `${served} calls`);
      assert.equal(denied, 0);
    });

for (const [name, createApi] of Object.entries({
  "a bucket whose reset is the time until it is full": () => bucketApi("full"),
  "our tokenBucket": () => tidegateApi(tokenBucket({ capacity: 60, refill: "1/s" })),
}))
  test(`an empty bucket stops the calls for two units, not until it is full: ${name}`, async () => {
    const { longestStopMs, denied } = await callForFourMinutes(createApi(), { rate: "2/s" });
    assert.ok(longestStopMs < 3_000, `${longestStopMs} ms`);
    assert.equal(denied, 0);
  });

for (const startSecond of [0, 35, 45, 50, 55, 59])
  test(`httprate denies no call of a fast policy that starts at second ${startSecond} of a window`, async () => {
    const { served, denied } = await callForFourMinutes(httprateApi(), {
      rate: "2/s",
      startSecond,
    });

    assert.ok(served >= MIN_SERVED, `${served} calls`);
    assert.equal(denied, 0);
  });

test("if the reset means the next unit, each process calls too early only twice", async () => {
  const { served, denied } = await callForFourMinutes(bucketApi("next unit", 10_000), {
    rate: "5/s",
  });
  // The bucket starts with 60 units, and regains 24 in the four minutes.
  assert.ok(served >= 80 && denied <= 4, `${served} calls, ${denied} denials`);
});

test("bodies that still stream do not count as calls in flight", async () => {
  const api = fixedWindowApi();
  const streamingApi = async () => {
    const body = new ReadableStream({
      start: (output) => systemTimer.after(20_000, () => output.close()),
    });
    return new Response(body, await api());
  };
  const { served, denied } = await callForFourMinutes(streamingApi, { permits: 30 });

  assert.ok(served >= MIN_SERVED, `${served} calls`);
  assert.equal(denied, 0);
});

test("a paced caller leaves the last unit, which another caller may have taken since the response", async () => {
  const api = fixedWindowApi();
  const sharedApi = async () => {
    const response = await api();
    // A foreign caller takes the last unit.
    if (response.headers.get("X-RateLimit-Remaining") === "1") await api();
    await new Promise<void>((resolve) => systemTimer.after(300, resolve));
    return response;
  };
  const { served, denied } = await callForFourMinutes(sharedApi, { rate: "2/s" });

  assert.ok(served >= MIN_SERVED, `${served} calls`);
  assert.equal(denied, 0);
});

test("denials without a time back off across calls, up to half a minute", async () => {
  const { denied, longestStopMs } = await callForFourMinutes(() => respond(429));
  assert.ok(denied <= 20 && longestStopMs < 35_000, `${denied} denials, ${longestStopMs} ms`);
});
