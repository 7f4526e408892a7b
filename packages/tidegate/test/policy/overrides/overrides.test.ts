// Overrides: keys with other limits, without limits, or blocked, and the end of an override.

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

const window = (limit: number) => [fixedWindow({ limit, window: "1h" })];
/** An instant, in seconds after the start of the test clock. */
const atSecond = (second: number) => Date.UTC(2026, 0, 1, 0, 0, second);

function createApi(overrides: readonly OverrideOptions[], settings = {}) {
  const own = createTestLimiter({ api: { limits: window(10), overrides, ...settings } });
  const limitOf = async (key: string) => (await own.limiter.peek({ policy: "api", key })).limit;
  const check = (key: string, cost = 1) => own.limiter.check({ policy: "api", key, cost });
  return { ...own, limitOf, check };
}

test("the most specific override applies: the exact key, then the longest pattern", async () => {
  const { limitOf } = createApi([
    { key: "*", limits: window(1) },
    { key: "user:*", limits: window(2) },
    { key: "*:vip", limits: window(3) },
    { key: "user:*:vip", limits: window(4) },
    { key: "user:42:vip", limits: window(5) },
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
  const { limiter, check } = createApi([{ key: "vip:*", limits: window(3) }]);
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
    { key: "user:42", limits: window(100), until: atSecond(60) },
    { key: "user:*", limits: window(50), until: "2026-01-01T01:02:00+01:00" },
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

  clock.advanceMs(1_800_000);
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

  clock.setUs(clock.now() + 1);
  const late = await check("late");
  assert.partialDeepStrictEqual(late, { allowed: false, retryAfterMs: 1_500, resetAfterMs: 1_500 });
  const reservation = await limiter.reserve({ policy: "api", key: "late", cost: 3 });
  assert.equal(reservation.allowed, false);
  assert.equal((await limiter.settle(reservation, 3)).settled, false);

  clock.advanceMs(1_500);
  assert.equal((await check("late")).remaining, 9, "nothing was counted meanwhile");
});

test("a blocked key has no time to retry if the limits after the block cannot allow the cost", async () => {
  const { limiter, check, clock } = createApi([
    { key: "late", blocked: true, until: atSecond(1) },
    { key: "twice", blocked: true, until: atSecond(1) },
    { key: "tw*", blocked: true, until: atSecond(3) },
    { key: "small", blocked: true, until: atSecond(1) },
    { key: "sm*", limits: window(2), until: atSecond(4) },
    { key: "free", blocked: true, until: atSecond(1) },
    { key: "fr*", unlimited: true },
    { key: "soft", blocked: true, until: atSecond(1) },
    {
      key: "so*",
      limits: [fixedWindow({ name: "soft", limit: 1, window: "1h", soft: true }), ...window(20)],
    },
    { key: "never", blocked: true, until: atSecond(1) },
    { key: "ne*", blocked: true },
  ]);
  const table: [key: string, cost: number, retryAfterMs: number | null][] = [
    ["late", 0, 1_000],
    ["late", 10, 1_000],
    ["late", 11, null],
    ["twice", 10, 3_000],
    ["twice", 11, null],
    ["small", 2, 1_000],
    ["small", 3, 4_000],
    ["small", 11, null],
    ["free", 1_000_000, 1_000],
    ["soft", 20, 1_000],
    ["soft", 21, null],
    ["never", 0, null],
  ];

  for (const [key, cost, retryAfterMs] of table) {
    const name = `${key} ${cost}`;
    const resetAfterMs = key === "never" ? 1_000 : (await check(key, cost)).resetAfterMs;
    const request = { policy: "api", key, cost };
    const answers = [
      await check(key, cost),
      await limiter.peek(request),
      await limiter.check([request, { policy: "api", key: "other" }]),
      ...(cost === 0 ? [] : [await limiter.reserve(request)]),
    ];
    for (const answer of answers) {
      assert.partialDeepStrictEqual(answer, { allowed: false, retryAfterMs }, name);
      assert.equal(answer.resetAfterMs, resetAfterMs, "the block ends whatever is asked");
    }
  }

  const every = (...parts: [key: string, cost: number][]) => {
    return limiter.check(parts.map(([key, cost]) => ({ policy: "api", key, cost })));
  };
  const sameKey = await every(["late", 6], ["late", 5]);
  assert.equal(sameKey.retryAfterMs, null, "the costs of one key add up");
  const twoKeys = await every(["late", 1], ["twice", 1]);
  assert.partialDeepStrictEqual(twoKeys, { key: "twice", retryAfterMs: 3_000 }, "the longest wait");

  const late = await check("late", 10);
  const small = await check("small", 3);
  clock.advanceMs(late.retryAfterMs!);
  assert.equal((await check("late", 10)).allowed, true);
  clock.advanceMs(small.retryAfterMs! - late.retryAfterMs!);
  assert.equal((await check("small", 3)).allowed, true);
});

test("if the cost exceeds temporary limits, the time to retry is that of the next sufficient limits", async () => {
  const { limiter, check, clock } = createApi([
    { key: "low", limits: window(3), until: atSecond(1) },
    { key: "twice", limits: window(1), until: atSecond(1) },
    { key: "tw*", limits: window(3), until: atSecond(4) },
    { key: "shut", limits: window(3), until: atSecond(1) },
    { key: "sh*", blocked: true },
    { key: "free", limits: window(3), until: atSecond(2) },
    { key: "fr*", unlimited: true },
    { key: "good", limits: window(3) },
  ]);
  const table: [key: string, cost: number, retryAfterMs: number | null][] = [
    ["low", 10, 1_000],
    ["low", 11, null],
    ["twice", 3, 1_000],
    ["twice", 4, 4_000],
    ["shut", 4, null],
    ["free", 1_000_000, 2_000],
    ["good", 4, null],
  ];

  for (const [key, cost, retryAfterMs] of table) {
    const request = { policy: "api", key, cost };
    const answers = [
      await check(key, cost),
      await limiter.check(request, { id: `r${cost}` }),
      await limiter.peek(request),
      (await limiter.checkEach([request]))[0]!,
      await limiter.reserve(request),
      await limiter.check([request, { policy: "api", key: "other" }]),
    ];
    for (const [at, answer] of answers.entries()) {
      const name = `${key} ${cost}, answer ${at}`;
      assert.partialDeepStrictEqual(answer, { allowed: false, retryAfterMs }, name);
    }
  }

  const every = async (...parts: [key: string, cost: number][]) => {
    const requests = parts.map(([key, cost]) => ({ policy: "api", key, cost }));
    return (await limiter.check(requests)).retryAfterMs;
  };
  assert.equal(await every(["low", 4], ["twice", 4]), 4_000, "until all of them could be");
  assert.equal(await every(["low", 4], ["good", 4]), null);
  assert.equal(await every(["low", 4], ["other", 11]), null);

  await check("low", 3);
  assert.equal(
    (await check("low", 1)).retryAfterMs,
    3_600_000,
    "a cost within the limits waits for their window",
  );
  clock.advanceMs(1_000);
  assert.equal((await check("twice", 3)).allowed, true);
});

test("a permit of a blocked key has no time to retry if there are never enough permits", async () => {
  const until = atSecond(1);
  const one = [concurrency({ limit: 1, ttl: "10s" })];
  const overrides = [
    { key: "late", blocked: true, until },
    { key: "few", limits: one, until },
  ];
  const limits = [concurrency({ limit: 2, ttl: "10s" })];
  const { limiter } = createTestLimiter({ job: { limits, overrides } });
  const waitFor = async (key: string, cost: number) => {
    return (await limiter.reserve({ policy: "job", key, cost })).retryAfterMs;
  };

  for (const key of ["late", "few"]) {
    assert.equal(await waitFor(key, 2), 1_000, key);
    assert.equal(await waitFor(key, 3), null, key);
  }
});

test("a blocked key of a shadow policy is allowed and reported as blocked", async () => {
  const { check } = createApi([{ key: "abuser", blocked: true }], { shadow: true });
  const decision = await check("abuser");
  assert.partialDeepStrictEqual(decision, { allowed: true, shadow: true, limitName: "blocked" });
});

const TWO_POLICIES = {
  api: { limits: window(10), overrides: [{ key: "vip", limits: window(20) }] },
  web: { limits: window(5) },
};

test("requests for an unknown policy go to the default policy, with its overrides", async () => {
  const { limiter } = createTestLimiter(TWO_POLICIES, { defaultPolicy: "api" });

  assert.equal((await limiter.check({ key: "a" })).remaining, 9);
  assert.equal((await limiter.check({ policy: "nowhere", key: "a" })).remaining, 8);
  assert.equal((await limiter.check({ policy: "api", key: "a" })).remaining, 7, "the same count");
  assert.equal((await limiter.check({ policy: "web", key: "a" })).remaining, 4);
  assert.equal((await limiter.check({ key: "vip" })).remaining, 19);
  assert.equal((await limiter.peek({ key: "a" })).policy, "api", "the answer says which");

  assert.equal(limiter.describe("nowhere", "vip").limits[0]?.limit, 20);
  assert.throws(() => limiter.describe("nowhere"), { code: "UNKNOWN_POLICY" });

  await limiter.reset({ key: "a" });
  assert.equal((await limiter.peek({ key: "a" })).remaining, 10);
});

test("a policy that is no string is rejected in spite of a default policy", async () => {
  const { limiter } = createTestLimiter(TWO_POLICIES, { defaultPolicy: "api" });

  for (const policy of [null, 5, {}] as never[]) {
    await assert.rejects(limiter.check({ policy, key: "a" }), {
      code: "INVALID_REQUEST",
      field: "policy",
    });
  }
});

test("the default policy must exist", () => {
  assert.throws(() => createTestLimiter(TWO_POLICIES, { defaultPolicy: "apu" }), {
    code: "INVALID_OPTION",
    field: "defaultPolicy",
    message: /must be the name of a policy \("api", "web"\), got "apu"/,
  });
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
  const held = concurrency({ limit: 2, ttl: "10s" });
  const overrides = [{ key: "big", limits: [concurrency({ limit: 4, ttl: "5s" })] }];
  const { limiter } = createTestLimiter({ job: { limits: [held], overrides } });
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
  const { limiter } = createTestLimiter({ api: { limits: window(10), overrides } });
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
  const limits = window(1);
  const good = { key: "a", limits };
  const table: [overrides: unknown, field: string][] = [
    ["x", "policies.api.overrides"],
    [[{ key: "a" }], "policies.api.overrides[0]"],
    [[good, { key: "b", limits, blocked: true }], "policies.api.overrides[1]"],
    [[{ key: "a", unlimited: false }], "policies.api.overrides[0]"],
    [[{ key: "a", unlimited: 1 }], "policies.api.overrides[0].unlimited"],
    [[{ key: "", blocked: true }], "policies.api.overrides[0].key"],
    [[{ key: "a*b*", blocked: true }], "policies.api.overrides[0].key"],
    [[good, good], "policies.api.overrides[1].key"],
    [[{ ...good, limits: [] }], "policies.api.overrides[0].limits"],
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
