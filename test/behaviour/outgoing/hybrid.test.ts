// When an API asks for a pause, limitFetch shares it with other processes by blocking the key. The coordination
// "hybrid" rejects block(), so it cannot share a pause. Such a policy must be refused before a call is sent, with an
// error that names the remedy. A budget for a model needs no block, and works. USER is a key of the policy "user".

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { describe, type TestContext, test, vi } from "vitest";
import { connect, serve } from "../../../packages/client/test/support.ts";
import {
  setUp,
  USER,
  usage as usageReport,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

const limits = [tokenBucket({ name: "tokens", unit: "tokens", capacity: 100_000, refill: "1/h" })];
const policies = { user: { limits, timeout: "1s" } };
const PROMPT_TOKENS = 7;
const COMPLETION_TOKENS = 20;
const API = "http://api.test";
const REMEDY = /has the coordination "hybrid".*"central"/;

async function openHybridLimiter(t: TestContext) {
  const redis = await startRedis();
  const store = redisStore({ url: redis.url });
  const limiter = createLimiter({
    store,
    coordination: "hybrid",
    policies,
    telemetry: { onWarning() {} },
  });
  t.onTestFinished(() => limiter.close().then(() => redis.stop()));
  await eventually(() => limiter.ping());
  return limiter;
}

describe("under hybrid", { skip: withoutRedis }, () => {
  test("limitFetch rejects the policy before it sends a call", async (t) => {
    const options = {
      limiter: await openHybridLimiter(t),
      key: "us",
      fetch: () => assert.fail("sent"),
    };

    assert.throws(() => limitFetch({ ...options, policy: "user" }), REMEDY);

    const withChosenPolicy = limitFetch({ ...options, policy: () => "user" as const });
    await assert.rejects(withChosenPolicy(API), REMEDY);
  });

  test("limitFetch with a client pauses its own process, and reports the remedy", async (t) => {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    const { url } = await serve(t, {
      store: redis.url,
      coordination: "hybrid",
      policies,
      access: { callers: {}, anonymous: { permissions: ["check", "hold", "block"] } },
    });
    const causes: unknown[] = [];
    const fetch = vi.fn(
      async () => new Response(null, { status: 429, headers: { "Retry-After": "600" } }),
    );
    const onError = (error: unknown) => causes.push((error as Error).cause);
    const limitedFetch = limitFetch({
      limiter: await connect(t, { url }),
      ...USER,
      maxWait: "1m",
      fetch,
      onError,
    });

    // The pause of 600 s is longer than maxWait, so neither a retry nor the second call is sent.
    await limitedFetch(API);
    await limitedFetch(API);

    assert.equal(fetch.mock.calls.length, 1);
    assert.match(causes.join(), /hybrid.*central/);
  });

  test("a model budget counts every token", async (t) => {
    const { call, inUse, reports } = setUp(t, { limiter: await openHybridLimiter(t) });

    const response = await call(() => Response.json(usageReport(PROMPT_TOKENS, COMPLETION_TOKENS)));
    await response.text();

    await eventually(async () =>
      assert.deepEqual(await inUse(), { tokens: PROMPT_TOKENS + COMPLETION_TOKENS }),
    );
    assert.deepEqual(reports, []);
  });

  test("the policy of a provider is rejected before a call is sent", async (t) => {
    const limiter = await openHybridLimiter(t);
    const provider = { ...USER, key: "us" };

    assert.throws(() => setUp(t, { limiter, provider }).call(assert.fail), REMEDY);

    // A function names its policy only when a call is made.
    const { call, reports } = setUp(t, { limiter, provider: () => provider });
    const response = await call(assert.fail);
    assert.equal(response.status, 500);
    assert.match(reports.join(), REMEDY);
  });
});
