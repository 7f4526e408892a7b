// Tests the advice of docs/coming-from/rate-limiter-flexible.md. Each `row` is a row of the page's tables: `original`
// is a limiter of rate-limiter-flexible, `limiter` is what the row says for Tidegate, and both get the same calls. Most
// allow five points a minute. Their verdicts are compared as a text such as "yes no", the original's first.
// `fakeDate()` and `fakeTime()` stop the clock, and return a function that moves it.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import flexible from "rate-limiter-flexible";
import { fixedWindow, type Limiter, leakyBucket, slidingLog, tokenBucket } from "tidegate";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import {
  ADA,
  fakeDate,
  fakeTime,
  inTurn,
  limiterOf,
  rowsOf,
  START_MS,
  sharedLimiterOf,
} from "tidegate-test-support/side-by-side";

const { RateLimiterMemory, RateLimiterRedis, RateLimiterRes } = flexible;
// The listed rows have nothing to run here.
const row = rowsOf("docs/coming-from/rate-limiter-flexible.md", [
  "`RateLimiterCluster`",
  "`RateLimiterPostgres`, `RateLimiterSQLite`",
  "MySQL, MongoDB, DynamoDB, Memcached, etcd",
  "`set`, `dump`, `restore`",
]);

const FIVE_A_MINUTE = { points: 5, duration: 60 };
const fiveAMinute = slidingLog({ limit: 5, window: "60s" });

interface Consumer {
  consume(key: string, points?: number): Promise<unknown>;
}

/** Returns whether the original and Tidegate allow a cost, in that order: "yes no" if only the original does. */
async function verdicts(
  original: Consumer,
  limiter: Limiter,
  cost = 1,
  key = "ada",
): Promise<string> {
  const [{ status }] = await Promise.allSettled([original.consume(key, cost)]);
  const { allowed } = await limiter.check({ ...ADA, key, cost });
  return [status === "fulfilled", allowed].map((isAllowed) => (isAllowed ? "yes" : "no")).join(" ");
}

/** Returns the units that each of the two has left. */
async function unitsLeft(original: flexible.RateLimiterMemory, limiter: Limiter) {
  const { remaining } = await limiter.peek({ ...ADA, cost: 0 });
  return { original: (await original.get("ada"))?.remainingPoints, tidegate: remaining };
}

row(["`points: 5, duration: 60`", "`consume(key, 2)`"], async () => {
  const pass = fakeDate();
  const original = new RateLimiterMemory(FIVE_A_MINUTE);
  const limiter = limiterOf([fiveAMinute]);
  assert.equal(await verdicts(original, limiter, 5), "yes yes");

  pass(59_999);
  assert.equal(await verdicts(original, limiter), "no no");

  pass(1);
  assert.equal(await verdicts(original, limiter, 2), "yes yes");
});

row("a window that starts with the first request of a key", async () => {
  const pass = fakeDate();
  const limiter = limiterOf([fixedWindow({ limit: 5, window: "60s", start: "first-request" })]);
  const original = new RateLimiterMemory(FIVE_A_MINUTE);
  await verdicts(original, limiter, 5);

  pass(59_999);
  assert.equal(await verdicts(original, limiter), "no no");

  pass(1);
  assert.equal(await verdicts(original, limiter, 5), "yes yes");
});

row("`keyPrefix`", async () => {
  const limiter = limiterOf([fiveAMinute]);
  for (const keyPrefix of ["a", "b"]) {
    limiter.setPolicy(keyPrefix, { limits: [fiveAMinute] });
    await new RateLimiterMemory({ ...FIVE_A_MINUTE, keyPrefix }).consume("ada", 5);
    assert.ok((await limiter.check({ policy: keyPrefix, key: "ada", cost: 5 })).allowed);
  }
});

row("`blockDuration: 900`", async () => {
  const pass = fakeDate();
  const original = new RateLimiterMemory({ ...FIVE_A_MINUTE, blockDuration: 900 });
  const limiter = limiterOf([fiveAMinute], { blockFor: "15m" });

  // The second call exceeds the limit, and starts a block of 900,000 ms. The last two probe its end.
  const answers = await inTurn([0, 0, 899_999, 1], (ms) => {
    pass(ms);
    return verdicts(original, limiter, 5);
  });
  assert.deepEqual(answers, ["yes yes", "no no", "no no", "yes yes"]);
});

row("`RateLimiterQueue`", async () => {
  const pass = fakeTime();
  const queue = new flexible.RateLimiterQueue(new RateLimiterMemory({ points: 2, duration: 1 }));
  const limiter = limiterOf([slidingLog({ limit: 2, window: "1s" })]);
  const starts = [() => queue.removeTokens(1), () => limiter.schedule(ADA, () => {})].map((wait) =>
    Promise.all([1, 2, 3, 4, 5].map(() => wait().then(() => Date.now() - START_MS))),
  );

  await pass(2_100);
  assert.deepEqual(await Promise.all(starts), Array(2).fill([0, 0, 1_000, 1_000, 2_000]));
});

row("`execEvenly`", async () => {
  const pass = fakeTime();
  const original = new RateLimiterMemory({ points: 5, duration: 1, execEvenly: true });
  const limiter = limiterOf([leakyBucket({ rate: "5/s", queue: 4 })]);
  const consume = () => original.consume("ada").then(Boolean, () => false);
  const schedule = async () => (await limiter.schedule(ADA, () => {}, { retry: false })).allowed;
  const starts = [consume, schedule].map((wait) =>
    Promise.all([1, 2, 3, 4, 5, 6].map(async () => (await wait()) && Date.now() - START_MS)),
  );

  await pass(1_100);
  assert.deepEqual(await Promise.all(starts), [
    // The start of each call in ms, or false for a denial. Only Tidegate, the second, keeps an even pace.
    [0, 200, 250, 334, 500, false],
    [0, 200, 400, 600, 800, false],
  ]);
});

row("`BurstyRateLimiter`", async () => {
  const pass = fakeDate();
  const original = new flexible.BurstyRateLimiter(
    new RateLimiterMemory({ points: 2, duration: 1 }),
    new RateLimiterMemory({ points: 5, duration: 10 }),
  );
  const limiter = limiterOf([tokenBucket({ capacity: 7, refill: "2/s" })]);
  const answers = (times: number) =>
    inTurn(Array(times).fill(1), () => verdicts(original, limiter));
  assert.deepEqual(await answers(8), [...Array(7).fill("yes yes"), "no no"]);
  for (let second = 1; second <= 10; second += 1) {
    pass(1_000);
    assert.deepEqual(await answers(2), ["yes yes", "yes yes"]);
  }
  assert.deepEqual(await answers(1), ["yes no"], "only unused units refill a bucket");
});

row("`RateLimiterUnion`", async () => {
  const pass = fakeDate();
  const original = new flexible.RateLimiterUnion(
    new RateLimiterMemory({ keyPrefix: "second", points: 1, duration: 1 }),
    new RateLimiterMemory({ keyPrefix: "minute", points: 2, duration: 60 }),
  );
  const limiter = limiterOf([slidingLog({ limit: 1, window: "1s" }), { ...fiveAMinute, limit: 2 }]);
  assert.deepEqual(await inTurn([1, 1], () => verdicts(original, limiter)), ["yes yes", "no no"]);

  pass(1_000);
  // The original has charged the denied call to its limit per minute. Tidegate has not.
  assert.equal(await verdicts(original, limiter), "no yes");
});

row("`RLWrapperBlackAndWhite`", async () => {
  const lists = { whiteList: ["root"], blackList: ["mallory"] };
  const original = new flexible.RLWrapperBlackAndWhite({
    limiter: new RateLimiterMemory(FIVE_A_MINUTE),
    ...lists,
  });
  const overrides = [
    { key: "root", unlimited: true },
    { key: "mallory", blocked: true },
  ];
  const limiter = limiterOf([fiveAMinute], { overrides });
  assert.equal(await verdicts(original, limiter, 9, "root"), "yes yes");
  assert.equal(await verdicts(original, limiter, 1, "mallory"), "no no");
});

row(["`get(key)`", "`reward(key, 2)`", "`penalty(key, 2)`", "`delete(key)`"], async () => {
  const original = new RateLimiterMemory(FIVE_A_MINUTE);
  const limiter = limiterOf([fiveAMinute]);
  const twoUnits = { ...ADA, cost: 2 };
  assert.equal(await original.get("ada"), null);
  assert.deepEqual(await unitsLeft(original, limiter), { original: undefined, tidegate: 5 });

  await verdicts(original, limiter, 4);
  await Promise.all([original.penalty("ada", 2), limiter.check(twoUnits, { chargeDenied: true })]);
  assert.deepEqual(await unitsLeft(original, limiter), { original: 0, tidegate: 0 });

  // Both are at 6 of 5 points. Each round returns 2, and only the original goes above its limit.
  for (const expected of [
    { original: 1, tidegate: 1 },
    { original: 3, tidegate: 3 },
    { original: 5, tidegate: 5 },
    { original: 7, tidegate: 5 },
  ]) {
    await Promise.all([original.reward("ada", 2), limiter.refund(twoUnits)]);
    assert.deepEqual(await unitsLeft(original, limiter), expected);
  }
  await verdicts(original, limiter, 5);
  await Promise.all([original.delete("ada"), limiter.reset(ADA)]);
  assert.equal(await verdicts(original, limiter, 5), "yes yes");
});

row("`block(key, seconds)`", async () => {
  const pass = fakeDate();
  const original = new RateLimiterMemory(FIVE_A_MINUTE);
  const limiter = limiterOf([fiveAMinute]);
  await verdicts(original, limiter, 4);
  await Promise.all([original.block("ada", 10), limiter.block(ADA, "10s")]);

  pass(9_999);
  assert.equal(await verdicts(original, limiter), "no no");

  pass(1);
  assert.equal(await verdicts(original, limiter), "yes yes");
  assert.deepEqual(
    await unitsLeft(original, limiter),
    { original: 4, tidegate: 0 },
    "only the original's block ends the count",
  );
});

row(["`remainingPoints`, `consumedPoints`", "`msBeforeNext`"], async () => {
  const pass = fakeDate();
  const original = new RateLimiterMemory(FIVE_A_MINUTE);
  const limiter = limiterOf([fiveAMinute]);
  const result = await original.consume("ada", 3);
  const { limit, remaining, resetAfterMs } = await limiter.check({ ...ADA, cost: 3 });
  assert.equal(result.remainingPoints, remaining);
  assert.equal(result.consumedPoints, limit - remaining);
  assert.equal(result.msBeforeNext, resetAfterMs);

  pass(1_000);
  const denial = await original.consume("ada", 3).catch((error) => error);
  const decision = await limiter.check({ ...ADA, cost: 3 });
  assert.ok(denial instanceof RateLimiterRes);
  assert.equal(denial.msBeforeNext, decision.retryAfterMs);
  // Only the original counts the denied points.
  assert.equal(denial.consumedPoints, 6);
  assert.equal(decision.remaining, 2);
});

row(["`RateLimiterRedis({ storeClient })`", "`inMemoryBlockOnConsumed`"], async (t) => {
  // This row needs Redis, and only TIDEGATE_TEST_WITHOUT_REDIS=1 leaves that out. row() has no option `skip`.
  if (withoutRedis) return t.skip(withoutRedis);
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const options = { ...FIVE_A_MINUTE, storeClient: redis.client, inMemoryBlockOnConsumed: 6 };
  const originals = [0, 1].map(() => new RateLimiterRedis(options));
  const limiters = [0, 1].map(() => sharedLimiterOf(t, redis.url, { limits: [fiveAMinute] }));

  const answers = await inTurn([0, 1], (node) => verdicts(originals[node]!, limiters[node]!, 3));
  assert.deepEqual(answers, ["yes yes", "no no"]);

  // Both remember the denial, and repeat it without Redis.
  process.kill(redis.pid, "SIGKILL");
  await assert.rejects(originals[1]!.consume("ada", 3), RateLimiterRes);
  assert.equal((await limiters[1]!.check({ ...ADA, cost: 3 })).source, "cache");
});

row(["`insuranceLimiter`", "`RLWrapperTimeouts`"], async (t) => {
  const url = `redis://127.0.0.1:${await freePort()}`;
  const storeClient = new Redis(url, { enableOfflineQueue: false }).on("error", () => {});
  t.onTestFinished(() => storeClient.disconnect());
  const insuranceLimiter = new RateLimiterMemory(FIVE_A_MINUTE);
  const insured = new RateLimiterRedis({ ...FIVE_A_MINUTE, storeClient, insuranceLimiter });
  const local = sharedLimiterOf(t, url, { limits: [fiveAMinute] });
  assert.deepEqual(await inTurn([5, 1], (cost) => verdicts(insured, local, cost)), [
    "yes yes",
    "no no",
  ]);

  const failingOpen = sharedLimiterOf(t, url, { limits: [fiveAMinute], onStoreFailure: "allow" });
  assert.equal(
    await verdicts(new RateLimiterRedis({ ...FIVE_A_MINUTE, storeClient }), failingOpen),
    "no yes",
  );

  const silent = Object.assign(new RateLimiterMemory(FIVE_A_MINUTE), {
    consume: () => new Promise(() => {}),
  });
  const timed = new flexible.RLWrapperTimeouts({ limiter: silent, timeoutMs: 1 });
  await assert.rejects(timed.consume("ada"), /timed out/);
});
