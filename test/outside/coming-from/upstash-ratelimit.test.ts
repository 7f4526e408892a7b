// Checks docs/coming-from/upstash-ratelimit.md against the real @upstash/ratelimit.
//
// The original runs with its own client and scripts on a real Redis, behind a stand-in for Upstash's REST API. Each
// `row` tests a row of the page's tables. The other tests are about the page's wrapper, which offers Upstash's API on
// top of Tidegate. The fake clock starts 3 s after a full hour, and ADA is a request for the key "ada".

import assert from "node:assert/strict";
import { fixedWindow, type Limit, slidingWindow, tokenBucket } from "tidegate";
import { closeAfterTest } from "tidegate-test-support/close-after-test";
import { fc } from "tidegate-test-support/fast-check";
import { freePort } from "tidegate-test-support/free-port";
import { type RedisServer, startRedis } from "tidegate-test-support/redis-server";
import { startRestFront, TOKEN } from "tidegate-test-support/rest-front";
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

const wrapper = await importWrapper("docs/coming-from/upstash-ratelimit.md");
const require = usePackages("@upstash/ratelimit@2.2.4", "@upstash/redis@1.41.1");
// These two rows have no test, because they need servers of Upstash.
const row = rowsOf("docs/coming-from/upstash-ratelimit.md", [
  "`MultiRegionRatelimit`",
  "`analytics`",
]);

let redis: RedisServer;
let front: Awaited<ReturnType<typeof startRestFront>>;
beforeAll(async () => {
  redis = await startRedis();
  front = await startRestFront(redis);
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

/** Sends the original and Tidegate the same costs. Returns the units left after each, or "no" if denied. */
async function compare(rule: Rule, limit: Limit, steps: Step[]) {
  const pass = fakeDate();
  const [original, limiter] = [upstash(rule, { ephemeralCache: false }), limiterOf([limit])];

  const lefts = await inTurn(steps, async (step) => {
    const { afterMs, cost } = typeof step === "number" ? { afterMs: 0, cost: step } : step;
    pass(afterMs);
    const { success, remaining } = await original.limit("ada", { rate: cost });
    const tidegate = await (cost < 0 ? limiter.refund : limiter.check)({
      ...ADA,
      cost: Math.abs(cost),
    });
    return {
      original: success ? remaining : "no",
      tidegate: tidegate.allowed ? tidegate.remaining : "no",
    };
  });

  vi.useRealTimers();
  await redis.client.flushall();
  return {
    original: lefts.map((left) => left.original),
    tidegate: lefts.map((left) => left.tidegate),
  };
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

  assert.deepEqual(lefts, { original: [1, 0, "no", "no", 9], tidegate: [1, 0, "no", "no", 9] });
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

  // The last call comes 2.2 s into the next window, where the original weighs the previous one at 78 %. In Tidegate,
  // all units are still within the last 10 s.
  assert.deepEqual(await leftsOf(30), { original: [0, "no", 6], tidegate: [0, "no", "no"] });
  assert.deepEqual(await leftsOf(10), { original: [0, "no", 2], tidegate: [0, "no", "no"] });
});

test("the wrapper allows as many calls as the original: even ones, and under two rules", async () => {
  const pass = fakeDate();
  const createWrapped = (...rule: unknown[]) =>
    upstash(["slidingWindow", ...rule], { redis: undefined }, wrapper);
  const createOriginal = (...rule: unknown[]) =>
    upstash(["slidingWindow", ...rule], { ephemeralCache: false });

  for (const create of [createOriginal, createWrapped]) {
    const [threeAMinute, fiveAMinute, tenADay] = [
      create(3, "1 m"),
      create(5, "1 m"),
      create(10, "1 d"),
    ];
    const allowed = { evenPace: 0, twoRules: 0 };
    // A call every 21 s stays below three a minute. Under the two rules, the daily one decides.
    for (let call = 0; call < 60; call += 1) {
      pass(21_000);
      if ((await threeAMinute.limit("ada")).success) allowed.evenPace += 1;
      if ((await fiveAMinute.limit("bob")).success && (await tenADay.limit("bob")).success) {
        allowed.twoRules += 1;
      }
    }

    assert.deepEqual(allowed, { evenPace: 60, twoRules: 10 });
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
      const [original, tidegate] = await inTurn(sides, async (side) => await side.limit("ada"));
      for (const field of equalFields)
        assert.equal(tidegate[field], original[field], `${rule}: ${field}`);
      lead += tidegate.success - original.success;
      assert.ok(Math.abs(lead) <= tokens, `${rule}: ${lead} calls apart`);
    }
  }
});

type UpstashLimiter = ReturnType<typeof upstash>;

/** Of 10 units: takes 4, refunds 2, takes the last 8, is denied, and resets. */
async function assertCallsWork(limiter: UpstashLimiter): Promise<void> {
  const lefts = await inTurn([4, -2, 8, 1], async (rate) => {
    const { success, remaining } = await limiter.limit("ada", { rate });
    return success && remaining;
  });
  await limiter.resetUsedTokens("ada");
  assert.deepEqual(lefts, [6, 8, 0, false]);
  assert.equal((await limiter.getRemaining("ada")).remaining, 10);
}

async function assertTimeoutAllows(unanswered: UpstashLimiter): Promise<void> {
  const { pending: _, ...late } = await unanswered.limit("ada");
  assert.deepEqual(late, {
    success: true,
    limit: 0,
    remaining: 0,
    reset: 0,
    reason: "timeout",
  });
}

async function assertAllCallsReject(unreachable: UpstashLimiter): Promise<void> {
  for (const call of [unreachable.limit, unreachable.getRemaining, unreachable.resetUsedTokens]) {
    await assert.rejects(call("ada"));
  }
}

test("the wrapper has the calls of the original on Redis, and its answers in an outage", async (t) => {
  const silent = await startRestFront({ client: { call: () => new Promise(() => {}) } } as never);
  t.onTestFinished(() => silent.stop());

  for (const algorithm of ["fixedWindow", "slidingWindow", "tokenBucket"]) {
    const rule: Rule = [algorithm, 10, "10000 d", 10];
    for (const side of [require("@upstash/ratelimit"), wrapper]) {
      const open = (options: object) => {
        const ratelimit = upstash(rule, options, side);
        if (side === wrapper) closeAfterTest(ratelimit.tidegate);
        return ratelimit;
      };
      await assertCallsWork(open({ prefix: algorithm }));
      await assertTimeoutAllows(open({ redis: clientOf(silent.port), timeout: 20 }));
      await assertAllCallsReject(open({ redis: clientOf(await freePort()) }));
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

  // The original adds five tokens after 10 s, and Tidegate one every 2 s.
  assert.deepEqual(lefts, { original: [0, "no", 1], tidegate: [0, 0, 0] });
});

row("`limit(id, { rate: 2 })`", async () => {
  const sliding = slidingWindow({ limit: 10, window: "10s" });
  // The original also counts the denied cost of 9.
  const expected = { original: [8, "no", "no"], tidegate: [8, "no", 7] };

  assert.deepEqual(await compare(FIXED, TEN_PER_10S, [2, 9, 1]), expected);
  assert.deepEqual(await compare(["slidingWindow", 10, "10 s"], sliding, [2, 9, 1]), expected);
});

row("a negative `rate`", async () => {
  const lefts = await compare(FIXED, TEN_PER_10S, [5, -2, -9]);

  // Only the original refunds beyond the limit.
  assert.deepEqual(lefts, { original: [5, 7, 16], tidegate: [5, 7, 10] });
});

row("`cachedFixedWindow`", async (t) => {
  fakeDate();
  const originals = [0, 1].map(() => upstash(["cachedFixedWindow", 10, "10 s"]));
  const policy = { limits: [TEN_A_CENTURY], coordination: "hybrid" } as const;
  const limiters = [0, 1].map(() => sharedLimiterOf(t, redis.url, policy));

  const allowed = { original: 0, tidegate: 0 };
  for (let time = 0; time < 30; time += 1) {
    const { success, pending } = await originals[time % 2].limit("ada");
    await pending;
    if (success) allowed.original += 1;
    if ((await limiters[time % 2]!.check(ADA)).allowed) allowed.tidegate += 1;
  }

  // Each of the two processes allows nearly the whole limit.
  assert.equal(allowed.original, 19);
  // Hybrid may allow a quarter more than the limit.
  assert.ok(allowed.tidegate > 0 && allowed.tidegate <= 1.25 * 10, `${allowed.tidegate} allowed`);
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
  const [original, limiter] = [
    upstash(FIXED),
    sharedLimiterOf(t, redis.url, { limits: [TEN_A_CENTURY] }),
  ];
  for (const cost of [10, 1]) {
    await original.limit("ada", { rate: cost });
    await limiter.check({ ...ADA, cost });
  }

  assert.equal((await original.limit("ada")).reason, "cacheBlock");
  // A denial stays in the cache for a second, which a busy machine may take.
  const sources = await inTurn([1, 2, 3], async () => (await limiter.check(ADA)).source);
  assert.ok(sources.includes("cache"), `${sources}`);
});

row("`timeout`, 5 s by default", async (t) => {
  const { Ratelimit } = require("@upstash/ratelimit");
  const silent = { eval: () => new Promise(() => {}) };
  const original = new Ratelimit({ redis: silent, limiter: Ratelimit.fixedWindow(10, "10 s") });
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });

  const answer = original.limit("ada");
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
    { success: true, reason: "timeout", allowed: true, source: "fallback" },
  );
});

row("`dynamicLimits`", async () => {
  fakeDate();
  const [original, limiter] = [upstash(FIXED, { dynamicLimits: true }), limiterOf([TEN_PER_10S])];
  await Promise.all([original.limit("ada"), limiter.check(ADA)]);

  await original.setDynamicLimit({ limit: 20 });
  limiter.setPolicy("api", { limits: [{ ...TEN_PER_10S, limit: 20 }] });

  for (const { remaining } of [await original.limit("ada"), await limiter.check(ADA)]) {
    assert.equal(remaining, 20 - 2);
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
  const [original, limiter] = [upstash(FIXED), limiterOf([TEN_PER_10S])];
  const lefts = async () => ({
    original: (await original.getRemaining("ada")).remaining,
    tidegate: (await limiter.peek({ ...ADA, cost: 0 })).remaining,
  });

  const { reset, pending } = await original.limit("ada", { rate: 4 });
  await pending;
  assert.equal(reset, Date.now() + (await limiter.check({ ...ADA, cost: 4 })).resetAfterMs);
  assert.deepEqual(await lefts(), { original: 6, tidegate: 6 });

  await Promise.all([original.resetUsedTokens("ada"), limiter.reset(ADA)]);
  assert.deepEqual(await lefts(), { original: 10, tidegate: 10 });
});

row("`blockUntilReady(id, timeout)`", async () => {
  const pass = fakeDate();
  const [original, limiter] = [upstash(FIXED), limiterOf([TEN_PER_10S])];
  await Promise.all([original.limit("ada", { rate: 10 }), limiter.check({ ...ADA, cost: 10 })]);
  assert.equal((await limiter.schedule(ADA, () => {}, { maxWait: "1s" })).allowed, false);

  // The window ends at 7 s, while both wait.
  pass(6_990);
  const turns = Promise.all([
    original.blockUntilReady("ada", 1_000),
    limiter.schedule(ADA, () => {}, { maxWait: "1s" }),
  ]);
  await original.getRemaining("ada");
  pass(20);
  const [{ success }, { allowed }] = await turns;

  assert.deepEqual({ success, allowed }, { success: true, allowed: true });
});
