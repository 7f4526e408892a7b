// docs/coming-from/rate-limiter-flexible.md, beside rate-limiter-flexible. Both get the same calls.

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
const row = rowsOf("docs/coming-from/rate-limiter-flexible.md", [
  "`RateLimiterCluster`",
  "`RateLimiterPostgres`, `RateLimiterSQLite`",
  "MySQL, MongoDB, DynamoDB, Memcached, etcd",
  "`set`, `dump`, `restore`",
]);

const FIVE = { points: 5, duration: 60 };
const five = slidingLog({ limit: 5, window: "60s" });

interface Consumer {
  consume(key: string, points?: number): Promise<unknown>;
}

/** Returns whether the old limiter and Tidegate allow a cost, in that order: "yes no" if only the old one does. */
async function both(old: Consumer, limiter: Limiter, cost = 1, key = "ada"): Promise<string> {
  const [{ status }] = await Promise.allSettled([old.consume(key, cost)]);
  const { allowed } = await limiter.check({ ...ADA, key, cost });
  return [status === "fulfilled", allowed].map((one) => (one ? "yes" : "no")).join(" ");
}

/** Returns the units that each of the two has left. */
async function lefts(old: flexible.RateLimiterMemory, limiter: Limiter) {
  const { remaining } = await limiter.peek({ ...ADA, cost: 0 });
  return { old: (await old.get("ada"))?.remainingPoints, own: remaining };
}

row(["`points: 5, duration: 60`", "`consume(key, 2)`"], async () => {
  const pass = fakeDate();
  const old = new RateLimiterMemory(FIVE);
  const limiter = limiterOf([five]);
  assert.equal(await both(old, limiter, 5), "yes yes");

  pass(59_999);
  assert.equal(await both(old, limiter), "no no");

  pass(1);
  assert.equal(await both(old, limiter, 2), "yes yes");
});

row("a window that starts with the first request of a key", async () => {
  const pass = fakeDate();
  const limiter = limiterOf([fixedWindow({ limit: 5, window: "60s", start: "first-request" })]);
  const old = new RateLimiterMemory(FIVE);
  await both(old, limiter, 5);

  pass(59_999);
  assert.equal(await both(old, limiter), "no no");

  pass(1);
  assert.equal(await both(old, limiter, 5), "yes yes");
});

row("`keyPrefix`", async () => {
  const limiter = limiterOf([five]);
  for (const keyPrefix of ["a", "b"]) {
    limiter.setPolicy(keyPrefix, { limits: [five] });
    await new RateLimiterMemory({ ...FIVE, keyPrefix }).consume("ada", 5);
    assert.ok((await limiter.check({ policy: keyPrefix, key: "ada", cost: 5 })).allowed);
  }
});

row("`blockDuration: 900`", async () => {
  const pass = fakeDate();
  const old = new RateLimiterMemory({ ...FIVE, blockDuration: 900 });
  const limiter = limiterOf([five], { blockFor: "15m" });

  const answers = await inTurn([0, 0, 899_999, 1], (ms) => {
    pass(ms);
    return both(old, limiter, 5);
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
  const old = new RateLimiterMemory({ points: 5, duration: 1, execEvenly: true });
  const limiter = limiterOf([leakyBucket({ rate: "5/s", queue: 4 })]);
  const consume = () => old.consume("ada").then(Boolean, () => false);
  const schedule = async () => (await limiter.schedule(ADA, () => {}, { retry: false })).allowed;
  const starts = [consume, schedule].map((wait) =>
    Promise.all([1, 2, 3, 4, 5, 6].map(async () => (await wait()) && Date.now() - START_MS)),
  );

  await pass(1_100);
  assert.deepEqual(await Promise.all(starts), [
    [0, 200, 250, 334, 500, false],
    [0, 200, 400, 600, 800, false],
  ]);
});

row("`BurstyRateLimiter`", async () => {
  const pass = fakeDate();
  const old = new flexible.BurstyRateLimiter(
    new RateLimiterMemory({ points: 2, duration: 1 }),
    new RateLimiterMemory({ points: 5, duration: 10 }),
  );
  const limiter = limiterOf([tokenBucket({ capacity: 7, refill: "2/s" })]);
  const answers = (times: number) => inTurn(Array(times).fill(1), () => both(old, limiter));
  assert.deepEqual(await answers(8), [...Array(7).fill("yes yes"), "no no"]);
  for (let second = 1; second <= 10; second += 1) {
    pass(1_000);
    assert.deepEqual(await answers(2), ["yes yes", "yes yes"]);
  }
  assert.deepEqual(await answers(1), ["yes no"], "only unused units refill a bucket");
});

row("`RateLimiterUnion`", async () => {
  const pass = fakeDate();
  const old = new flexible.RateLimiterUnion(
    new RateLimiterMemory({ keyPrefix: "second", points: 1, duration: 1 }),
    new RateLimiterMemory({ keyPrefix: "minute", points: 2, duration: 60 }),
  );
  const limiter = limiterOf([slidingLog({ limit: 1, window: "1s" }), { ...five, limit: 2 }]);
  assert.deepEqual(await inTurn([1, 1], () => both(old, limiter)), ["yes yes", "no no"]);

  pass(1_000);
  assert.equal(await both(old, limiter), "no yes");
});

row("`RLWrapperBlackAndWhite`", async () => {
  const lists = { whiteList: ["root"], blackList: ["mallory"] };
  const old = new flexible.RLWrapperBlackAndWhite({
    limiter: new RateLimiterMemory(FIVE),
    ...lists,
  });
  const overrides = [
    { key: "root", unlimited: true },
    { key: "mallory", blocked: true },
  ];
  const limiter = limiterOf([five], { overrides });
  assert.equal(await both(old, limiter, 9, "root"), "yes yes");
  assert.equal(await both(old, limiter, 1, "mallory"), "no no");
});

row(["`get(key)`", "`reward(key, 2)`", "`penalty(key, 2)`", "`delete(key)`"], async () => {
  const old = new RateLimiterMemory(FIVE);
  const limiter = limiterOf([five]);
  const two = { ...ADA, cost: 2 };
  assert.equal(await old.get("ada"), null);
  assert.deepEqual(await lefts(old, limiter), { old: undefined, own: 5 });

  await both(old, limiter, 4);
  await Promise.all([old.penalty("ada", 2), limiter.check(two, { chargeDenied: true })]);
  assert.deepEqual(await lefts(old, limiter), { old: 0, own: 0 });

  for (const expected of [
    { old: 1, own: 1 },
    { old: 3, own: 3 },
    { old: 5, own: 5 },
    { old: 7, own: 5 },
  ]) {
    await Promise.all([old.reward("ada", 2), limiter.refund(two)]);
    assert.deepEqual(await lefts(old, limiter), expected);
  }
  await both(old, limiter, 5);
  await Promise.all([old.delete("ada"), limiter.reset(ADA)]);
  assert.equal(await both(old, limiter, 5), "yes yes");
});

row("`block(key, seconds)`", async () => {
  const pass = fakeDate();
  const old = new RateLimiterMemory(FIVE);
  const limiter = limiterOf([five]);
  await both(old, limiter, 4);
  await Promise.all([old.block("ada", 10), limiter.block(ADA, "10s")]);

  pass(9_999);
  assert.equal(await both(old, limiter), "no no");

  pass(1);
  assert.equal(await both(old, limiter), "yes yes");
  assert.deepEqual(
    await lefts(old, limiter),
    { old: 4, own: 0 },
    "only the old block ends the count",
  );
});

row(["`remainingPoints`, `consumedPoints`", "`msBeforeNext`"], async () => {
  const pass = fakeDate();
  const old = new RateLimiterMemory(FIVE);
  const limiter = limiterOf([five]);
  const first = await old.consume("ada", 3);
  const { limit, remaining, resetAfterMs } = await limiter.check({ ...ADA, cost: 3 });
  assert.equal(first.remainingPoints, remaining);
  assert.equal(first.consumedPoints, limit - remaining);
  assert.equal(first.msBeforeNext, resetAfterMs);

  pass(1_000);
  const denial = await old.consume("ada", 3).catch((error) => error);
  const own = await limiter.check({ ...ADA, cost: 3 });
  assert.ok(denial instanceof RateLimiterRes);
  assert.equal(denial.msBeforeNext, own.retryAfterMs);
  assert.equal(denial.consumedPoints, 6);
  assert.equal(own.remaining, 2);
});

row(["`RateLimiterRedis({ storeClient })`", "`inMemoryBlockOnConsumed`"], async (t) => {
  // This row needs Redis, and only TIDEGATE_TEST_WITHOUT_REDIS=1 leaves that out. row() has no option `skip`.
  if (withoutRedis) return t.skip(withoutRedis);
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const options = { ...FIVE, storeClient: redis.client, inMemoryBlockOnConsumed: 6 };
  const olds = [0, 1].map(() => new RateLimiterRedis(options));
  const limiters = [0, 1].map(() => sharedLimiterOf(t, redis.url, { limits: [five] }));

  const answers = await inTurn([0, 1], (node) => both(olds[node]!, limiters[node]!, 3));
  assert.deepEqual(answers, ["yes yes", "no no"]);

  process.kill(redis.pid, "SIGKILL");
  await assert.rejects(olds[1]!.consume("ada", 3), RateLimiterRes);
  assert.equal((await limiters[1]!.check({ ...ADA, cost: 3 })).source, "cache");
});

row(["`insuranceLimiter`", "`RLWrapperTimeouts`"], async (t) => {
  const url = `redis://127.0.0.1:${await freePort()}`;
  const storeClient = new Redis(url, { enableOfflineQueue: false }).on("error", () => {});
  t.onTestFinished(() => storeClient.disconnect());
  const insuranceLimiter = new RateLimiterMemory(FIVE);
  const insured = new RateLimiterRedis({ ...FIVE, storeClient, insuranceLimiter });
  const local = sharedLimiterOf(t, url, { limits: [five], onStoreFailure: "local" });
  assert.deepEqual(await inTurn([5, 1], (cost) => both(insured, local, cost)), [
    "yes yes",
    "no no",
  ]);

  const open = sharedLimiterOf(t, url, { limits: [five] });
  assert.equal(await both(new RateLimiterRedis({ ...FIVE, storeClient }), open), "no yes");

  const silent = Object.assign(new RateLimiterMemory(FIVE), {
    consume: () => new Promise(() => {}),
  });
  const timed = new flexible.RLWrapperTimeouts({ limiter: silent, timeoutMs: 1 });
  await assert.rejects(timed.consume("ada"), /timed out/);
});
