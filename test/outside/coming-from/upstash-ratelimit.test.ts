// docs/coming-from/upstash-ratelimit.md, beside @upstash/ratelimit with its own client and scripts on a real Redis.

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { fc } from "tidegate-test-support/fast-check";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import {
  ADA,
  fakeDate,
  importWrapper,
  inTurn,
  limiterOf,
  rowsOf,
  sharedLimiterOf,
  usePackages,
} from "tidegate-test-support/side-by-side";
import { afterAll, beforeAll, beforeEach, test, vi } from "vitest";
import { settled } from "../../../packages/tidegate/test/support/manual-timer.ts";
import { startRestFront, TOKEN } from "../runtimes/rest-front.ts";

const wrapper = await importWrapper("docs/coming-from/upstash-ratelimit.md");
const require = usePackages("@upstash/ratelimit@2.2.3", "@upstash/redis@1.41.1");
// These two rows have no test, because they need servers of Upstash.
const row = rowsOf("docs/coming-from/upstash-ratelimit.md", [
  "`MultiRegionRatelimit`",
  "`analytics`",
]);

let redis: RedisServer;
let front: Awaited<ReturnType<typeof startRestFront>>;
beforeAll(async () => {
  redis = await startRedis();
  // Only the Redis of Upstash has this flag of scripts.
  const plain = (arg: unknown) => String(arg).replace("#!lua flags=allow-key-locking", "");
  const call = (command: string, args: unknown[]) => redis.client.call(command, args.map(plain));
  front = await startRestFront({ client: { call } } as never);
});
beforeEach(() => redis.client.flushall());
afterAll(() => Promise.all([front.stop(), redis.stop()]));

function clientOf(port: number) {
  const options = {
    url: `http://127.0.0.1:${port}`,
    token: TOKEN,
    enableAutoPipelining: false,
    retry: false,
  };
  return new (require("@upstash/redis").Redis)(options);
}

/** The name of an algorithm of Upstash, and its arguments. */
type Rule = [algorithm: string, ...args: unknown[]];

/** Creates a limiter with Upstash's API. The last argument is its module: the original, or the page's wrapper. */
function upstash(
  [algorithm, ...args]: Rule,
  options: object = {},
  { Ratelimit } = require("@upstash/ratelimit"),
) {
  const limiter = Ratelimit[algorithm](...args);
  return new Ratelimit({ redis: clientOf(front.port), limiter, timeout: 0, ...options });
}

const FIXED: Rule = ["fixedWindow", 10, "10 s"];
const TEN_PER_10S = fixedWindow({ limit: 10, window: "10s" });
/** For Tidegate on Redis, whose clock a test cannot stop. This window does not end during a test. */
const TEN_A_CENTURY = fixedWindow({ limit: 10, window: "36500d" });

/** A cost, alone or after a pause. A negative cost is a refund. */
type Step = number | { afterMs: number; cost: number };

/** Sends Upstash (`old`) and Tidegate (`own`) the same costs. Returns the units left after each, or "no" if denied. */
async function compare(rule: Rule, limit: Limit, steps: Step[]) {
  const pass = fakeDate();
  const [old, limiter] = [upstash(rule, { ephemeralCache: false }), limiterOf([limit])];

  const lefts = await inTurn(steps, async (step) => {
    const { afterMs, cost } = typeof step === "number" ? { afterMs: 0, cost: step } : step;
    pass(afterMs);
    const { success, remaining } = await old.limit("ada", { rate: cost });
    const own = await (cost < 0 ? limiter.refund : limiter.check)({ ...ADA, cost: Math.abs(cost) });
    return { old: success ? remaining : "no", own: own.allowed ? own.remaining : "no" };
  });

  vi.useRealTimers();
  await redis.client.flushall();
  return { old: lefts.map((left) => left.old), own: lefts.map((left) => left.own) };
}

row(['`fixedWindow(10, "10 s")`', "`success`"], async () => {
  // The clock starts 7 s before the end of a window.
  const lefts = await compare(FIXED, TEN_PER_10S, [
    9,
    1,
    1,
    { afterMs: 6_999, cost: 1 },
    { afterMs: 1, cost: 1 },
  ]);

  assert.deepEqual(lefts, { old: [1, 0, "no", "no", 9], own: [1, 0, "no", "no", 9] });
});

row('`slidingWindow(10, "10 s")`', async () => {
  const leftsOf = (limit: number) => {
    const steps = [limit, 1, { afterMs: 9_200, cost: 1 }];
    return compare(
      ["slidingWindow", limit, "10 s"],
      slidingWindow({ limit, window: "10s" }),
      steps,
    );
  };

  assert.deepEqual(await leftsOf(30), { old: [0, "no", 6], own: [0, "no", 5] });
  assert.deepEqual(await leftsOf(10), { old: [0, "no", 2], own: [0, "no", "no"] });
});

test("the wrapper allows as many calls as the original: even ones, and under two rules", async () => {
  const pass = fakeDate();
  const createRatelimit = (...rule: unknown[]) =>
    upstash(["slidingWindow", ...rule], { redis: undefined }, wrapper);
  const original = (...rule: unknown[]) =>
    upstash(["slidingWindow", ...rule], { ephemeralCache: false });

  for (const create of [original, createRatelimit]) {
    const [three, minute, day] = [create(3, "1 m"), create(5, "1 m"), create(10, "1 d")];
    const allowed = { even: 0, both: 0 };
    for (let call = 0; call < 60; call += 1) {
      pass(21_000);
      if ((await three.limit("ada")).success) allowed.even += 1;
      if ((await minute.limit("bob")).success && (await day.limit("bob")).success) {
        allowed.both += 1;
      }
    }

    assert.deepEqual(allowed, { even: 60, both: 10 });
  }
});

test("on random histories, the wrapper's fixed window is the same, and the others keep the rate", async () => {
  const pass = fakeDate();
  const pauses = fc.array(fc.nat(2_000), { minLength: 150, maxLength: 150 });
  const cases = await fc.sample(
    fc.tuple(fc.integer({ min: 4, max: 25 }), fc.constantFrom("30 s", "1m"), pauses),
    { numRuns: 9 },
  );

  for (const [index, [tokens, window, steps]] of cases.entries()) {
    const algorithm = ["fixedWindow", "slidingWindow", "tokenBucket"][index % 3]!;
    const rule: Rule = [algorithm, tokens, window, tokens + index];
    const options = { prefix: `random-${index}`, ephemeralCache: false };
    // Only in memory does Tidegate follow the test's clock.
    const sides = [
      upstash(rule, options),
      upstash(rule, { ...options, redis: undefined }, wrapper),
    ];
    const equalFields =
      algorithm === "fixedWindow" ? ["success", "limit", "remaining", "reset"] : ["limit"];

    // How many more calls the wrapper has allowed than the original.
    let lead = 0;
    for (const ms of steps) {
      pass(ms);
      const [old, own] = await inTurn(sides, async (side) => await side.limit("ada"));
      for (const field of equalFields) assert.equal(own[field], old[field], `${rule}: ${field}`);
      lead += own.success - old.success;
      assert.ok(Math.abs(lead) <= tokens, `${rule}: ${lead} calls apart`);
    }
  }
});

test("the wrapper has the calls of the original on Redis, and its answers in an outage", async (t) => {
  const silent = await startRestFront({ client: { call: () => new Promise(() => {}) } } as never);
  t.onTestFinished(() => silent.stop());

  for (const algorithm of ["fixedWindow", "slidingWindow", "tokenBucket"]) {
    const rule: Rule = [algorithm, 10, "10000 d", 10];
    for (const side of [undefined, wrapper]) {
      const limiter = upstash(rule, { prefix: algorithm }, side);
      const lefts = await inTurn([4, -2, 8, 1], async (rate) => {
        const { success, remaining } = await limiter.limit("ada", { rate });
        return success && remaining;
      });
      await limiter.resetUsedTokens("ada");
      assert.deepEqual(lefts, [6, 8, 0, false]);
      assert.equal((await limiter.getRemaining("ada")).remaining, 10);

      const unanswered = upstash(rule, { redis: clientOf(silent.port), timeout: 20 }, side);
      const { pending: _, ...late } = await unanswered.limit("ada");
      assert.deepEqual(late, {
        success: true,
        limit: 0,
        remaining: 0,
        reset: 0,
        reason: "timeout",
      });

      const down = upstash(rule, { redis: clientOf(await freePort()) }, side);
      for (const call of [down.limit, down.getRemaining, down.resetUsedTokens]) {
        await assert.rejects(call("ada"));
      }
    }
  }
});

test("the wrapper rejects the options that it lacks", () => {
  for (const name of ["analytics", "enableProtection", "dynamicLimits", "timeout"]) {
    assert.throws(() => upstash(FIXED, { [name]: 5_000 }, wrapper), new RegExp(name));
  }
});

row('`tokenBucket(5, "10 s", 20)`', async () => {
  const bucket = tokenBucket({ refill: "5/10s", capacity: 20 });
  const steps = [20, { afterMs: 2_000, cost: 1 }, { afterMs: 8_000, cost: 4 }];

  const lefts = await compare(["tokenBucket", 5, "10 s", 20], bucket, steps);

  assert.deepEqual(lefts, { old: [0, "no", 1], own: [0, 0, 0] });
});

row("`limit(id, { rate: 2 })`", async () => {
  const sliding = slidingWindow({ limit: 10, window: "10s" });
  const expected = { old: [8, "no", "no"], own: [8, "no", 7] };

  assert.deepEqual(await compare(FIXED, TEN_PER_10S, [2, 9, 1]), expected);
  assert.deepEqual(await compare(["slidingWindow", 10, "10 s"], sliding, [2, 9, 1]), expected);
});

row("a negative `rate`", async () => {
  const lefts = await compare(FIXED, TEN_PER_10S, [5, -2, -9]);

  assert.deepEqual(lefts, { old: [5, 7, 16], own: [5, 7, 10] });
});

row("`cachedFixedWindow`", async (t) => {
  fakeDate();
  const olds = [0, 1].map(() => upstash(["cachedFixedWindow", 10, "10 s"]));
  const policy = { limits: [TEN_A_CENTURY], coordination: "hybrid" } as const;
  const limiters = [0, 1].map(() => sharedLimiterOf(t, redis.url, policy));

  const allowed = { old: 0, own: 0 };
  for (let time = 0; time < 30; time += 1) {
    const { success, pending } = await olds[time % 2].limit("ada");
    await pending;
    if (success) allowed.old += 1;
    if ((await limiters[time % 2]!.check(ADA)).allowed) allowed.own += 1;
  }

  assert.equal(allowed.old, 19);
  // Hybrid may allow a quarter more than the limit.
  assert.ok(allowed.own > 0 && allowed.own <= 1.25 * 10, `${allowed.own} allowed`);
});

row("`prefix`", async () => {
  fakeDate();
  const limiter = limiterOf([TEN_PER_10S]);
  for (const name of ["a", "b"]) {
    limiter.setPolicy(name, { limits: [TEN_PER_10S] });
    assert.equal((await upstash(FIXED, { prefix: name }).limit("ada")).remaining, 9);
    assert.equal((await limiter.check({ ...ADA, policy: name })).remaining, 9);
  }
});

row(["`ephemeralCache`", "`reason`: `timeout`, `cacheBlock`, `denyList`"], async (t) => {
  fakeDate();
  const [old, limiter] = [
    upstash(FIXED),
    sharedLimiterOf(t, redis.url, { limits: [TEN_A_CENTURY] }),
  ];
  for (const cost of [10, 1]) {
    await old.limit("ada", { rate: cost });
    await limiter.check({ ...ADA, cost });
  }

  assert.equal((await old.limit("ada")).reason, "cacheBlock");
  // A denial stays in the cache for a second, which a busy machine may take.
  const sources = await inTurn([1, 2, 3], async () => (await limiter.check(ADA)).source);
  assert.ok(sources.includes("cache"), `${sources}`);
});

row("`timeout`, 5 s by default", async (t) => {
  const { Ratelimit } = require("@upstash/ratelimit");
  const silent = { evalsha: () => new Promise(() => {}) };
  const old = new Ratelimit({ redis: silent, limiter: Ratelimit.fixedWindow(10, "10 s") });
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });

  const answer = old.limit("ada");
  vi.advanceTimersByTime(4_999);
  assert.equal(await Promise.race([answer, settled()]), undefined);
  vi.advanceTimersByTime(1);
  const { success, reason } = await answer;
  vi.useRealTimers();

  const limiter = sharedLimiterOf(t, `redis://127.0.0.1:${await freePort()}`, {
    limits: [TEN_PER_10S],
  });
  const { allowed, source } = await limiter.check(ADA);

  assert.deepEqual(
    { success, reason, allowed, source },
    { success: true, reason: "timeout", allowed: true, source: "fail-open" },
  );
});

row("`dynamicLimits`", async () => {
  fakeDate();
  const [old, limiter] = [upstash(FIXED, { dynamicLimits: true }), limiterOf([TEN_PER_10S])];
  await Promise.all([old.limit("ada"), limiter.check(ADA)]);

  await old.setDynamicLimit({ limit: 20 });
  limiter.setPolicy("api", { limits: [{ ...TEN_PER_10S, limit: 20 }] });

  for (const { remaining } of [await old.limit("ada"), await limiter.check(ADA)]) {
    assert.equal(remaining, 18);
  }
});

row("`enableProtection`", async () => {
  const prefix = "@upstash/ratelimit";
  await redis.client.sadd(`${prefix}:denyList:all`, "mallory");
  // Otherwise it downloads a list of addresses.
  await redis.client.set(`${prefix}:ipDenyListStatus`, "disabled");

  const { success, reason } = await upstash(FIXED, { enableProtection: true }).limit("mallory");
  const limiter = limiterOf([TEN_PER_10S], { overrides: [{ key: "mallory", blocked: true }] });
  const { allowed, limitName } = await limiter.check({ ...ADA, key: "mallory" });

  assert.deepEqual(
    { success, reason, allowed, limitName },
    { success: false, reason: "denyList", allowed: false, limitName: "blocked" },
  );
});

row(["`getRemaining(id)`", "`resetUsedTokens(id)`", "`reset`, a time", "`pending`"], async () => {
  fakeDate();
  const [old, limiter] = [upstash(FIXED), limiterOf([TEN_PER_10S])];
  const lefts = async () => ({
    old: (await old.getRemaining("ada")).remaining,
    own: (await limiter.peek({ ...ADA, cost: 0 })).remaining,
  });

  const { reset, pending } = await old.limit("ada", { rate: 4 });
  await pending;
  assert.equal(reset, Date.now() + (await limiter.check({ ...ADA, cost: 4 })).resetAfterMs);
  assert.deepEqual(await lefts(), { old: 6, own: 6 });

  await Promise.all([old.resetUsedTokens("ada"), limiter.reset(ADA)]);
  assert.deepEqual(await lefts(), { old: 10, own: 10 });
});

row("`blockUntilReady(id, timeout)`", async () => {
  const pass = fakeDate();
  const [old, limiter] = [upstash(FIXED), limiterOf([TEN_PER_10S])];
  await Promise.all([old.limit("ada", { rate: 10 }), limiter.check({ ...ADA, cost: 10 })]);
  assert.equal((await limiter.schedule(ADA, () => {}, { maxWait: "1s" })).allowed, false);

  // The window ends at 7 s, while both wait.
  pass(6_990);
  const turns = Promise.all([
    old.blockUntilReady("ada", 1_000),
    limiter.schedule(ADA, () => {}, { maxWait: "1s" }),
  ]);
  await old.getRemaining("ada");
  pass(20);
  const [{ success }, { allowed }] = await turns;

  assert.deepEqual({ success, allowed }, { success: true, allowed: true });
});
