// An override gives a key, or all keys of a pattern, other limits than those of the policy, no limits, or a block. The
// most specific one applies, until its time `until`. The policy here allows 10 units an hour, and the clock starts at
// midnight on 1 January 2026.

import assert from "node:assert/strict";
import {
  concurrency,
  fixedWindow,
  type OverrideOptions,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { test } from "vitest";
import { createTestLimiter } from "../../support/test-limiter.ts";

const hourly = (limit: number) => [fixedWindow({ limit, window: "1h" })];
/** An instant, in seconds after the start of the test clock. */
const atSecond = (second: number) => Date.UTC(2026, 0, 1, 0, 0, second);

function createApi(overrides: readonly OverrideOptions[], settings = {}) {
  const setup = createTestLimiter({ api: { limits: hourly(10), overrides, ...settings } });
  const limitOf = async (key: string) => (await setup.limiter.peek({ policy: "api", key })).limit;
  const check = (key: string, cost = 1) => setup.limiter.check({ policy: "api", key, cost });
  return { ...setup, limitOf, check };
}

test("the most specific override applies: the exact key, then the longest pattern", async () => {
  const { limitOf } = createApi([
    { key: "*", limits: hourly(1) },
    { key: "user:*", limits: hourly(2) },
    { key: "*:vip", limits: hourly(3) },
    { key: "user:*:vip", limits: hourly(4) },
    { key: "user:42:vip", limits: hourly(5) },
  ]);
  const table: [key: string, limit: number][] = [
    ["robot", 1],
    ["user:1", 2],
    ["org:vip", 3],
    ["user:1:vip", 4],
    ["user:42:vip", 5],
    ["User:1", 1],
    // The strings before and after the star must not overlap.
    ["user:vip", 2],
  ];
  for (const [key, limit] of table) assert.equal(await limitOf(key), limit, key);
});

test("each key with an override has its own count, in checks, peeks and batches", async () => {
  const { limiter, check } = createApi([{ key: "vip:*", limits: hourly(3) }]);
  for (const key of ["vip:a", "vip:b"]) {
    for (const allowed of [true, true, true, false]) {
      assert.equal((await check(key)).allowed, allowed);
    }
  }

  const request = { policy: "api", key: "vip:c", cost: 2 };
  const batch = await limiter.checkEach([request, request, { policy: "api", key: "c", cost: 2 }]);
  assert.deepEqual(
    batch.map(({ allowed, remaining }) => ({ allowed, remaining })),
    [
      { allowed: true, remaining: 1 },
      { allowed: false, remaining: 1 },
      { allowed: true, remaining: 8 },
    ],
  );
});

test("an expired override gives way to the next less specific one, then to the policy", async () => {
  const { limitOf, clock } = createApi([
    { key: "user:42", limits: hourly(100), until: atSecond(60) },
    { key: "user:*", limits: hourly(50), until: "2026-01-01T01:02:00+01:00" },
  ]);
  assert.equal(await limitOf("user:42"), 100);

  clock.setUs(atSecond(60) * 1_000 - 1);
  assert.equal(await limitOf("user:42"), 100, "until the last microsecond");

  clock.setUs(atSecond(60) * 1_000);
  assert.equal(await limitOf("user:42"), 50);

  clock.setUs(atSecond(120) * 1_000);
  assert.equal(await limitOf("user:42"), 10);
});

test("an unlimited key is allowed and not counted", async () => {
  const { limiter, check, clock } = createApi([
    { key: "admin", unlimited: true, until: "2026-01-01T00:30Z" },
  ]);
  for (let time = 0; time < 50; time += 1) {
    const decision = await check("admin", 1_000_000_000);
    assert.partialDeepStrictEqual(decision, {
      allowed: true,
      limitName: "unlimited",
      nearLimit: false,
      retryAfterMs: 0,
      resetAfterMs: 0,
      delayMs: 0,
    });
  }

  const request = { policy: "api", key: "admin" };
  const reservation = await limiter.reserve({ ...request, cost: 500 });
  assert.equal((await limiter.settle(reservation, 700)).settled, true);
  assert.equal((await limiter.refund({ ...request, cost: 9 })).allowed, true);

  clock.advanceMs(30 * 60_000);
  assert.equal((await check("admin")).remaining, 9, "as one that was never seen");
});

test("a blocked key is denied until its block ends", async () => {
  const { limiter, check, clock } = createApi([
    { key: "abuser", blocked: true },
    { key: "late", blocked: true, until: "2026-01-01T00:00:01.5Z" },
  ]);

  const forGood = await check("abuser", 0);
  assert.partialDeepStrictEqual(forGood, {
    allowed: false,
    limitName: "blocked",
    limit: 0,
    remaining: 0,
  });
  assert.equal(forGood.retryAfterMs, null, "no wait helps");

  // A microsecond later, the wait is still rounded up to 1,500 ms.
  clock.setUs(clock.now() + 1);
  const late = await check("late");
  assert.partialDeepStrictEqual(late, { allowed: false, retryAfterMs: 1_500, resetAfterMs: 1_500 });
  const reservation = await limiter.reserve({ policy: "api", key: "late", cost: 3 });
  assert.equal(reservation.allowed, false);
  assert.equal((await limiter.settle(reservation, 3)).settled, false);

  clock.advanceMs(1_500);
  assert.equal((await check("late")).remaining, 9, "nothing was counted meanwhile");
});

test("a blocked key of a shadow policy is allowed and reported as blocked", async () => {
  const { check } = createApi([{ key: "abuser", blocked: true }], { shadow: true });
  const decision = await check("abuser");
  assert.partialDeepStrictEqual(decision, { allowed: true, shadow: true, limitName: "blocked" });
});

test("overrides can have other algorithms and another number of limits", async () => {
  const { check, clock } = createApi([
    { key: "log", limits: [slidingLog({ limit: 2, window: "1s" })] },
    {
      key: "two",
      limits: [
        tokenBucket({ capacity: 3, refill: "1/s" }),
        slidingWindow({ limit: 2, window: "1m", name: "m" }),
      ],
    },
  ]);

  for (const key of ["log", "two", "log", "two", "plain"]) {
    assert.equal((await check(key)).allowed, true, key);
  }
  assert.equal((await check("log")).allowed, false);
  assert.equal((await check("two")).limitName, "m");
  assert.equal((await check("plain")).remaining, 8);

  clock.advanceMs(1_000);
  assert.equal((await check("log")).allowed, true);
});

test("an override has permits of its own", async () => {
  const twoPermits = concurrency({ limit: 2, ttl: "10s" });
  const overrides = [{ key: "big", limits: [concurrency({ limit: 4, ttl: "5s" })] }];
  const { limiter } = createTestLimiter({ job: { limits: [twoPermits], overrides } });
  const acquire = (key: string) => limiter.reserve({ policy: "job", key, cost: 2 });

  assert.equal((await acquire("a")).ttlMs, 10_000);
  assert.equal((await acquire("big")).ttlMs, 5_000);
  assert.equal((await acquire("a")).allowed, false);
  assert.equal((await acquire("big")).allowed, true);
});

test("describe() shows the limits of a key", () => {
  const overrides = [
    { key: "vip", limits: [fixedWindow({ limit: 99, window: "1m", name: "gold" })], only: true },
    { key: "free", unlimited: true },
    { key: "bad", blocked: true },
  ];
  const { limiter } = createTestLimiter({ api: { limits: hourly(10), overrides } });
  const limitsOf = (key?: string) =>
    limiter
      .describe("api", key)
      .limits.map(({ name, limit, windowMs }) => ({ name, limit, windowMs }));

  assert.deepEqual(limitsOf(), [{ name: "api", limit: 10, windowMs: 3_600_000 }]);
  assert.deepEqual(limitsOf("somebody"), [{ name: "api", limit: 10, windowMs: 3_600_000 }]);
  assert.deepEqual(limitsOf("vip"), [{ name: "gold", limit: 99, windowMs: 60_000 }]);
  assert.deepEqual(limitsOf("free"), []);
  assert.deepEqual(limitsOf("bad"), []);
});

test("invalid overrides are rejected by name", () => {
  const limits = hourly(1);
  const good = { key: "a", limits };
  const table: [overrides: unknown, field: string][] = [
    ["x", "policies.api.overrides"],
    // An override must say what applies, and say only one thing.
    [[{ key: "a" }], "policies.api.overrides[0]"],
    [[good, { key: "b", limits, unlimited: true }], "policies.api.overrides[1].unlimited"],
    [[{ key: "a", unlimited: false }], "policies.api.overrides[0]"],
    [[{ key: "a", unlimited: 1 }], "policies.api.overrides[0].unlimited"],
    // Wrong keys and limits.
    [[{ key: "", blocked: true }], "policies.api.overrides[0].key"],
    [[{ key: "a*b*", blocked: true }], "policies.api.overrides[0].key"],
    [[{ key: "exact(a)", blocked: true }], "policies.api.overrides[0].key"],
    [[good, good], "policies.api.overrides[1].key"],
    [[{ ...good, limits: [] }], "policies.api.overrides[0].limits"],
    // `until` needs a real date with a time and a zone, or Unix milliseconds rather than seconds.
    [[{ ...good, until: "2026-01-01" }], "policies.api.overrides[0].until"],
    [[{ ...good, until: "2026-01-01T00:00:00" }], "policies.api.overrides[0].until"],
    [[{ ...good, until: "2026-02-30T00:00:00Z" }], "policies.api.overrides[0].until"],
    [[{ ...good, until: 1_800_000_000 }], "policies.api.overrides[0].until"],
    [[{ ...good, until: 253_402_300_799 }], "policies.api.overrides[0].until"],
    [[{ ...good, until: -1 }], "policies.api.overrides[0].until"],
    [[{ ...good, expires: 5 }], "policies.api.overrides[0].expires"],
  ];
  for (const [overrides, field] of table) {
    assert.throws(
      () => createTestLimiter({ api: { limits, overrides: overrides as never } }),
      { code: "INVALID_OPTION", field },
      JSON.stringify(overrides),
    );
  }
});
