// An override gives a key other limits than those of its policy. The key's count belongs to the key, so the units in
// use stay while overrides begin, change and end. The clock starts at midnight on 1 January 2026, at the beginning of a
// window.
// Needs its own process: it measures the heap.

import assert from "node:assert/strict";
import { fixedWindow, type PolicyOptions, slidingLog, tokenBucket } from "tidegate";
import { InMemory, wrapStore } from "tidegate/internal";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { createManualClock } from "../../support/manual-clock.ts";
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

test("many overrides with their own limits are correct, without a table for each", async () => {
  const keys = sized(10_000);
  // Key number N may take N + 1 units. The state of even keys has one limit, and that of odd keys has two.
  const limitsOf = (index: number) => {
    if (index % 2 === 0) return hourly(index + 1);
    const refill = `${(index % 7) + 1}/m`;
    return [tokenBucket({ name: "more", capacity: index + 1, refill }), ...hourly(1e9)];
  };
  const overrides = Array.from({ length: keys }, (_, index) => ({
    key: `user:${index}`,
    limits: limitsOf(index),
  }));
  const { limiter } = createTestLimiter({ api: { limits: hourly(3), overrides } });
  const before = process.memoryUsage().arrayBuffers;

  // The first round takes a unit, and the second reads the count back.
  for (const cost of [1, 0]) {
    for (let index = 0; index < keys; index += 1) {
      const decision = await limiter.check({ policy: "api", key: `user:${index}`, cost });
      assert.equal(decision.limit, index + 1, `limit of user:${index}`);
      assert.equal(decision.remaining, index, `remaining of user:${index}`);
    }
  }

  const grown = process.memoryUsage().arrayBuffers - before;
  // A table has room for 1,024 keys at once: 1,000 of them would take 17 MB.
  assert.ok(grown < 5_000_000, `${grown} bytes for ${keys} keys of 2 or 4 numbers`);
  assert.equal((await limiter.check({ policy: "api", key: "user:10000" })).limit, 3);
});

test("a list over limits with different windows takes units from the right key, swept or not", async () => {
  // The state of "a" has expired when the list finds it. The sweep for the new key "vip" must not free its slot then.
  const clock = createManualClock();
  const store = new InMemory({ clock, sweepSlots: 100 });
  const api = {
    limits: hourly(5),
    overrides: [{ key: "vip", limits: [...hourly(5), { ...hourly(50)[0]!, name: "more" }] }],
  };
  const { limiter } = createTestLimiter({ api }, { clock, store: wrapStore(store) });
  const request = (key: string, cost = 1) => ({ policy: "api", key, cost });
  await limiter.check(request("a"));
  clock.advanceMs(120 * MINUTE_MS);

  assert.equal((await limiter.check([request("a", 5), request("vip")])).allowed, true);
  assert.equal((await limiter.peek(request("a"))).allowed, false);
  assert.equal((await limiter.peek(request("vip"))).remaining, 4);
  assert.equal(store.size, 2);
});
