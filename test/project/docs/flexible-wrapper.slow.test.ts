// docs/coming-from/rate-limiter-flexible.md has a wrapper that gives Tidegate the interface of rate-limiter-flexible.
// These tests give the wrapper and the original the same random options and calls, and compare their answers. The
// options are in seconds, and a duration of 0 means that points never expire.
// Needs its own process: it replaces the timers.

import assert from "node:assert/strict";
import { Redis } from "ioredis";
import flexible from "rate-limiter-flexible";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { type RedisServer, startRedis, withoutRedis } from "tidegate-test-support/redis-server";
import { importWrapper, START_MS } from "tidegate-test-support/side-by-side";
import { sized } from "tidegate-test-support/size";
import { afterAll, beforeAll, describe, test, vi } from "vitest";

const { RateLimiterMemory, RateLimiterRedis } = flexible;
const { createRateLimiter, closeRateLimiters } = await importWrapper(
  "docs/coming-from/rate-limiter-flexible.md",
);

const HOUR_MS = 3_600_000;
const OPTIONS = fc.record({
  points: fc.nat(6),
  duration: fc.constantFrom(0, 3_600, 7_200, 20 * 86_400),
  blockDuration: fc.constantFrom(0, 3_600, 10_800),
});
// A value that is listed several times is drawn more often. The pauses probe the end of an hour.
const STEP = fc.record({
  method: fc.constantFrom("consume", "consume", "consume", "consume", "get", "delete"),
  key: fc.constantFrom("ada", "ada", 7),
  cost: fc.constantFrom(1, 1, 2, 5),
  pauseMs: fc.constantFrom(0, 0, 1, HOUR_MS - 1, HOUR_MS),
});
const STEPS = fc.array(STEP, { minLength: 20 });
type Options = typeof OPTIONS extends fc.Arbitrary<infer Value> ? Value : never;
type Step = typeof STEP extends fc.Arbitrary<infer Value> ? Value : never;

/** Runs a step, and returns the parts of its answer that must agree. The wait is rounded to `unitMs`. */
async function answerOf(
  limiter: flexible.RateLimiterMemory,
  { method, key, cost }: Step,
  unitMs = 1,
) {
  const [outcome] = await Promise.allSettled([
    method === "consume" ? limiter.consume(key, cost) : limiter[method](key),
  ]);
  const result = outcome.status === "fulfilled" ? outcome.value : outcome.reason;
  if (result instanceof Error) return "error";
  // `get` of an unknown key, and `delete`, have no count to compare.
  if (!result?.consumedPoints) return result;

  // During a block, the counts need not agree.
  const isBlocked = limiter.blockDuration > 0 && result.consumedPoints > limiter.points;
  const { consumedPoints, isFirstInDuration } = result;
  return {
    status: outcome.status,
    remainingPoints: result.remainingPoints,
    count: isBlocked ? "blocked" : { consumedPoints, isFirstInDuration },
    wait: Math.round(result.msBeforeNext / unitMs),
  };
}

test("in memory, it answers as the original does", async () => {
  vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"], now: START_MS });
  const property = fc.property(OPTIONS, STEPS, async (options, steps) => {
    const original = new RateLimiterMemory(options);
    const wrapper = createRateLimiter(options);
    for (const step of steps) {
      vi.advanceTimersByTime(step.pauseMs);
      assert.deepEqual(await answerOf(wrapper, step), await answerOf(original, step));
    }
  });
  await fc.assert(property, { numRuns: sized(500) });
});

test("an option that it lacks is rejected", async () => {
  const options = { points: 1, duration: 1 };
  for (const name of ["execEvenly", "inMemoryBlockOnConsumed", "blockOnConsumed", "tableName"])
    assert.throws(() => createRateLimiter({ ...options, [name]: 1 }), new RegExp(name));
  await assert.rejects(
    createRateLimiter(options).consume("a", 1, { customDuration: 5 }),
    /customDuration/,
  );
});

describe("on Redis", { skip: withoutRedis }, () => {
  let redis: RedisServer;
  let storeClient: Redis;
  beforeAll(async () => {
    redis = await startRedis();
    storeClient = new Redis(redis.url, { retryStrategy: () => null }).on("error", () => {});
  });
  afterAll(async () => {
    await Promise.all([closeRateLimiters(), redis.stop()]);
  });

  test("a burst gets only its points, and a new count starts after the block", async () => {
    const logins = createRateLimiter({
      storeClient,
      points: 10,
      duration: 90 * 86_400,
      blockDuration: 3_600,
    });

    const burst = await Promise.allSettled(Array.from({ length: 50 }, () => logins.consume("eve")));
    assert.equal(burst.filter(({ status }) => status === "fulfilled").length, 10);
    assert.equal(Math.round((await logins.get("eve")).msBeforeNext / HOUR_MS), 1);

    // A block of 100 ms, whose end the test can wait for.
    logins.blockDuration = 0.1;
    await assert.rejects(logins.consume("ada", 11));
    await eventually(async () => assert.equal(await logins.get("ada"), null));
    assert.equal((await logins.consume("ada")).remainingPoints, 9);
  });

  /** Creates the original and the wrapper in one of three set-ups, which differ in what decides during an outage. */
  function createLimiters(drawn: Options, index: number) {
    const options = { ...drawn, keyPrefix: `case-${index}` };
    const insured = (points: number) => ({
      ...options,
      storeClient,
      insuranceLimiter: new RateLimiterMemory({ duration: drawn.duration, points }),
    });
    const setups = [
      // Nothing decides: the calls fail.
      { theirs: { ...options, storeClient }, ours: { ...options, storeClient } },
      // A limiter in memory with two points decides.
      { theirs: insured(2), ours: insured(2) },
      // With a URL, the wrapper acts as if it had an insurance of the same size.
      { theirs: insured(drawn.points), ours: { ...options, url: redis.url } },
    ];
    const { theirs, ours } = setups[index % setups.length]!;
    return { original: new RateLimiterRedis(theirs as never), wrapper: createRateLimiter(ours) };
  }

  test("it answers as the original does, before and during an outage", async () => {
    const samples = await fc.sample(fc.tuple(OPTIONS, STEPS), { numRuns: 18 });
    const cases = samples.map(([drawn, steps], index) => ({
      ...createLimiters(drawn, index),
      steps,
    }));

    // Real time passes here, so the steps do not pause, and waits are compared in whole hours.
    for (const isDown of [false, true]) {
      if (isDown) await redis.stop();
      for (const { original, wrapper, steps } of cases)
        for (const step of steps)
          assert.deepEqual(
            await answerOf(wrapper, step, HOUR_MS),
            await answerOf(original as never, step, HOUR_MS),
          );
    }
  });
});
