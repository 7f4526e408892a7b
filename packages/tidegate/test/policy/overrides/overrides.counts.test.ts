// An override gives a key other limits than those of its policy. The key's count belongs to the key, so the units in
// use stay while overrides begin, change and end. The clock starts at midnight on 1 January 2026, at the beginning of a
// window.

import assert from "node:assert/strict";
import { fixedWindow, type PolicyOptions, slidingLog, tokenBucket } from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../../support/test-limiter.ts";

const MINUTE_MS = 60_000;
const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];

test("units count across the start and the end of an override", async () => {
  const api: PolicyOptions = {
    limits: hourly(10),
    overrides: [{ key: "vip", limits: hourly(100), until: "2026-01-01T00:10:00Z" }],
  };
  const { limiter, clock } = createTestLimiter({ api });
  const check = (cost: number) => limiter.check({ policy: "api", key: "vip", cost });
  assert.equal((await check(60)).remaining, 40);

  clock.advanceMs(10 * MINUTE_MS);
  const ended = await check(1);
  assert.partialDeepStrictEqual(ended, { allowed: false, remaining: 0, limit: 10 });
  assert.equal(ended.retryAfterMs, 50 * MINUTE_MS, "the rest of the hour");

  limiter.setPolicy("api", { ...api, overrides: [{ key: "vip", limits: hourly(70) }] });
  assert.equal((await check(0)).remaining, 10, "60 of 70 are in use still");
});

test("an override that changes at run time keeps the units in use, for all limits", async () => {
  const limits = hourly(10);
  const { limiter } = createTestLimiter({ api: { limits } });
  const check = (cost: number) => limiter.check({ policy: "api", key: "vip", cost });
  const setOverride = (...override: PolicyOptions["limits"][number][]) => {
    limiter.setPolicy("api", { limits, overrides: [{ key: "vip", limits: override }] });
  };
  await check(8);

  setOverride(...hourly(50));
  assert.equal((await check(12)).remaining, 30, "8 + 12 of 50 are in use");

  setOverride(tokenBucket({ capacity: 40, refill: "1/h" }));
  assert.equal((await check(1)).remaining, 39, "another algorithm has a count of its own");

  setOverride(...hourly(25), tokenBucket({ name: "new", capacity: 9, refill: "1/h" }));
  const underTwoLimits = await check(0);
  assert.partialDeepStrictEqual(
    underTwoLimits,
    { limitName: "api", remaining: 5 },
    "the window still has its 20, of 25",
  );

  limiter.setPolicy("api", { limits });
  assert.equal((await check(1)).allowed, false, "20 are more than 10");
});

test("a block and an unlimited period keep the earlier units in use", async () => {
  const limits = hourly(10);
  const { limiter } = createTestLimiter({ api: { limits } });
  const request = { policy: "api", key: "a", cost: 4 };
  await limiter.check(request);

  limiter.setPolicy("api", { limits, overrides: [{ key: "a", unlimited: true }] });
  await limiter.check(request);

  limiter.setPolicy("api", { limits, overrides: [{ key: "a", blocked: true }] });
  assert.equal((await limiter.check(request)).allowed, false);

  limiter.setPolicy("api", { limits });
  assert.equal(
    (await limiter.check(request)).remaining,
    2,
    "only the first and the last check count",
  );
});

test("reset clears a key under any override", async () => {
  const limits = hourly(10);
  const { limiter } = createTestLimiter({ api: { limits } });
  const request = { policy: "api", key: "a", cost: 4 };
  const log = [slidingLog({ limit: 5, window: "1h" })];

  limiter.setPolicy("api", { limits, overrides: [{ key: "a", limits: log }] });
  await limiter.check(request);
  await limiter.reset(request);
  assert.equal((await limiter.check(request)).remaining, 1);

  limiter.setPolicy("api", { limits, overrides: [{ key: "a", blocked: true }] });
  await limiter.reset(request);
  limiter.setPolicy("api", { limits });
  assert.equal((await limiter.check(request)).remaining, 6);
});
