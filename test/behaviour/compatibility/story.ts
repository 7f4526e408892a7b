// The story is a fixed series of calls that leaves every kind of state in a store. Each version has recorded samples of
// its stored formats after writeStory(), and every later version must pass expectStory() on them. The samples stay as
// they are, so change neither the policies, nor the calls, nor the expectations.

import assert from "node:assert/strict";
import type { Clock, Limiter, PolicyOptions } from "tidegate";

/** The calls of the story. The tests of an upgrade make them in another process. */
export type StoryLimiter = Pick<
  Limiter,
  "check" | "peek" | "usage" | "reserve" | "settle" | "block"
>;

/** The clock stands at this time while samples are written and read. */
export const START = "2027-02-02T12:00:00.000Z";

/** Gossip needs a clock that runs. No unit returns during a test. */
export function runningClock(laterMs = 0): Clock {
  const startMs = Date.parse(START) + laterMs - performance.now();
  return { now: () => Math.floor(1_000 * (startMs + performance.now())) };
}

const TEN_A_DAY = { limit: 10, window: "1d" };
const FIXED = { algorithm: "fixed-window", ...TEN_A_DAY } as const;
const BILLED = {
  algorithm: "calendar-window",
  name: "period",
  limit: 10,
  per: "month",
  keepPrevious: true,
} as const;

/** The policies that gossip supports: nodes can divide their limits among them. */
export const DIVISIBLE: Record<string, PolicyOptions> = {
  bucket: { limits: [{ algorithm: "token-bucket", capacity: 10, refill: "7/d" }] },
  fixed: { limits: [FIXED] },
  sliding: { limits: [{ algorithm: "sliding-window", ...TEN_A_DAY, limit: 30 }] },
  month: {
    limits: [{ algorithm: "calendar-window", limit: 10, per: "month", timeZone: "Europe/Berlin" }],
  },
};

/** A policy for each algorithm that counts units. */
export const COUNTING: Record<string, PolicyOptions> = {
  ...DIVISIBLE,
  log: { limits: [{ algorithm: "sliding-log", ...TEN_A_DAY }] },
  leaky: { limits: [{ algorithm: "leaky-bucket", queue: 10, rate: "7/d" }] },
};

export const POLICIES: Record<string, PolicyOptions> = {
  ...COUNTING,
  permits: { limits: [{ algorithm: "concurrency", limit: 2, ttl: "1h" }] },
  ai: { limits: [{ ...FIXED, unit: "tokens" }] },
  refunds: { limits: [{ algorithm: "token-bucket", capacity: 10, refill: "10/d" }] },
  billing: { limits: [BILLED], plans: { moved: [{ ...BILLED, startsOn: 15, startsAt: "14:30" }] } },
  saas: {
    limits: [{ ...FIXED, name: "day" }],
    plans: { pro: [{ algorithm: "fixed-window", name: "hour", limit: 50, window: "1h" }] },
  },
};

/** A plain key, one that stores must escape, and one so long that they hash it. */
const KEYS = ["ann", "ü%}:", "x".repeat(300)];

export const HOUR_MS = 3_600_000;

const WITH_ID = { policy: "fixed", key: "once", cost: 2 };
const JOB = { policy: "bucket", key: "job", cost: 5 };
const REFUNDED = { policy: "refunds", key: "ann", cost: 3 };
export const BLOCKED = { policy: "fixed", key: "blocked" };
export const ON_MOVED_PERIOD = { policy: "billing", key: "ann", plan: "moved" };
const PERMIT = { policy: "permits", key: "job", cost: 1 };

async function usageOf(
  limiter: StoryLimiter,
  request: { policy: string; key: string; plan?: string },
) {
  const { policy, key, plan } = request;
  const { limits } = await limiter.usage({ policy, key, plan });
  return { used: limits[0]?.used, held: limits[0]?.held };
}

/** Takes 3 units from each key under each policy. By default, this is the part of the story that gossip supports. */
export async function writeCounts(limiter: StoryLimiter, policies = DIVISIBLE): Promise<void> {
  for (const policy of Object.keys(policies)) {
    for (const key of KEYS) assert.ok((await limiter.check({ policy, key, cost: 3 })).allowed);
  }
}

export async function expectCounts(limiter: StoryLimiter, policies = DIVISIBLE): Promise<void> {
  for (const policy of Object.keys(policies)) {
    for (const key of KEYS) {
      const usage = await usageOf(limiter, { policy, key });
      assert.deepEqual(usage, { used: 3, held: 0 }, `${policy} ${key}`);
    }
  }
}

export async function writeStory(limiter: StoryLimiter): Promise<void> {
  await writeCounts(limiter, COUNTING);

  // Ids, open reservations and a block.
  await limiter.check(WITH_ID, { id: "order-1" });
  await limiter.reserve(JOB, { id: "job-1", ttl: "1h" });
  await limiter.reserve(PERMIT, { id: "job-2", ttl: "1h" });
  await limiter.block(BLOCKED, "1h");

  // A unit, a change of plan, and a billing period that moves.
  await limiter.check({ policy: "ai", key: "ann", cost: { tokens: 7 } });
  await limiter.check({ policy: "saas", key: "ann", cost: 4 });
  await limiter.check({ policy: "saas", key: "ann", cost: 1, plan: "pro" });
  await limiter.check({ policy: "billing", key: "ann", cost: 4 });
  await limiter.check(ON_MOVED_PERIOD);

  // Three times 3 units, of which the middle ones are given back. The store must remember the position of that refund.
  await limiter.check(REFUNDED);
  for (const id of ["job-3", "job-4"]) await limiter.reserve(REFUNDED, { id, ttl: "1h" });
  await limiter.settle({ id: "job-3", ttlMs: HOUR_MS, requests: [REFUNDED] }, 0);
}

/** Asserts that the limiter has the counts of `writeStory`. Call it only once: it changes them. */
export async function expectStory(limiter: StoryLimiter): Promise<void> {
  await expectStoryNumbers(limiter);
  await expectStoryTimes(limiter);
}

/** The part of `expectStory` that also holds on a real clock, as long as no window has ended. */
export async function expectStoryNumbers(limiter: StoryLimiter): Promise<void> {
  await expectCounts(limiter, COUNTING);
  await expectIds(limiter);
  await expectUnitsAndPlans(limiter);
  await expectRefund(limiter);
}

async function expectIds(limiter: StoryLimiter): Promise<void> {
  await limiter.check(WITH_ID, { id: "order-1" });
  assert.deepEqual(
    await usageOf(limiter, WITH_ID),
    { used: 2, held: 0 },
    "a repeated id counts once",
  );

  assert.deepEqual(await usageOf(limiter, JOB), { used: 0, held: 5 });
  assert.deepEqual(await usageOf(limiter, PERMIT), { used: 0, held: 1 });
  await limiter.settle({ id: "job-1", ttlMs: HOUR_MS, requests: [JOB] }, 1);
  await limiter.settle({ id: "job-2", ttlMs: HOUR_MS, requests: [PERMIT] });
  assert.deepEqual(await usageOf(limiter, JOB), { used: 1, held: 0 });
  assert.deepEqual(await usageOf(limiter, PERMIT), { used: 0, held: 0 });
}

async function expectUnitsAndPlans(limiter: StoryLimiter): Promise<void> {
  assert.deepEqual(await usageOf(limiter, { policy: "ai", key: "ann" }), { used: 7, held: 0 });
  assert.equal((await limiter.usage({ policy: "saas", key: "ann" })).plan, "pro");

  // Of 10 units in a day, the story took 4, and this check takes one.
  const { remaining } = await limiter.check({ policy: "saas", key: "ann" });
  assert.equal(remaining, 5, "the count of a limit that was not in force");
}

async function expectStoryTimes(limiter: StoryLimiter): Promise<void> {
  const blocked = await limiter.check(BLOCKED);
  assert.partialDeepStrictEqual(blocked, { allowed: false, retryAfterMs: HOUR_MS });

  // The story took 4 units in February, and one more after the period had moved to begin on the 15th.
  const { used, previous, periodEnd, resetAt } = (await limiter.usage(ON_MOVED_PERIOD)).limits[0]!;
  assert.deepEqual(
    { used, previous, periodEnd, resetAt },
    {
      used: 5,
      previous: 0,
      periodEnd: "2027-02-15T14:30:00.000Z",
      resetAt: "2027-03-01T00:00:00.000Z",
    },
    "the units from before a move keep their end",
  );
}

async function expectRefund(limiter: StoryLimiter): Promise<void> {
  assert.deepEqual(await usageOf(limiter, REFUNDED), { used: 3, held: 3 });
  await limiter.settle({ id: "job-4", ttlMs: HOUR_MS, requests: [REFUNDED] }, 1);
  assert.deepEqual(await usageOf(limiter, REFUNDED), { used: 4, held: 0 });
}
