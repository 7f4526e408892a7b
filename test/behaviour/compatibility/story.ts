// The calls that all samples were recorded from, and the counts that every later version must find in them. The samples
// stay as they are, so change neither the policies nor the expectations.

import assert from "node:assert/strict";
import type { Clock, Limiter, PolicyOptions } from "tidegate";

/** The clock stands at this time while samples are written and read. */
export const START = "2027-02-02T12:00:00.000Z";

/** Gossip needs a clock that runs. No unit returns during a test. */
export function runningClock(laterMs = 0): Clock {
  const startMs = Date.parse(START) + laterMs - performance.now();
  return { now: () => Math.floor(1_000 * (startMs + performance.now())) };
}

const DAY = { limit: 10, window: "1d" };
const FIXED = { algorithm: "fixed-window", ...DAY } as const;
const BILLED = {
  algorithm: "calendar-window",
  name: "period",
  limit: 10,
  per: "month",
  keepPrevious: true,
} as const;

/** Gossip has only these. */
export const DIVISIBLE: Record<string, PolicyOptions> = {
  bucket: { limits: [{ algorithm: "token-bucket", capacity: 10, refill: "7/d" }] },
  fixed: { limits: [FIXED] },
  sliding: { limits: [{ algorithm: "sliding-window", ...DAY, limit: 30 }] },
  month: {
    limits: [{ algorithm: "calendar-window", limit: 10, per: "month", timeZone: "Europe/Berlin" }],
  },
};

const COUNTING: Record<string, PolicyOptions> = {
  ...DIVISIBLE,
  log: { limits: [{ algorithm: "sliding-log", ...DAY }] },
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

/** Stores escape the second, and hash the third. */
const KEYS = ["ann", "ü%}:", "x".repeat(300)];

const ONCE = { policy: "fixed", key: "once", cost: 2 };
const JOB = { policy: "bucket", key: "job", cost: 5 };
const REFUNDED = { policy: "refunds", key: "ann", cost: 3 };
const MOVED = { policy: "billing", key: "ann", plan: "moved" };
const PERMIT = { policy: "permits", key: "job", cost: 1 };

async function usageOf(limiter: Limiter, request: { policy: string; key: string; plan?: string }) {
  const { policy, key, plan } = request;
  const { limits } = await limiter.usage({ policy, key, plan });
  return { used: limits[0]?.used, held: limits[0]?.held };
}

/** The part of the story that gossip has. */
export async function writeCounts(limiter: Limiter, policies = DIVISIBLE): Promise<void> {
  for (const policy of Object.keys(policies))
    for (const key of KEYS) assert.ok((await limiter.check({ policy, key, cost: 3 })).allowed);
}

export async function expectCounts(limiter: Limiter, policies = DIVISIBLE): Promise<void> {
  for (const policy of Object.keys(policies))
    for (const key of KEYS)
      assert.deepEqual(
        await usageOf(limiter, { policy, key }),
        { used: 3, held: 0 },
        `${policy} ${key}`,
      );
}

export async function writeStory(limiter: Limiter): Promise<void> {
  await writeCounts(limiter, COUNTING);

  await limiter.check(ONCE, { id: "order-1" });
  await limiter.reserve(JOB, { id: "job-1", ttl: "1h" });
  await limiter.reserve(PERMIT, { id: "job-2", ttl: "1h" });
  await limiter.block({ policy: "fixed", key: "blocked" }, "1h");

  await limiter.check({ policy: "ai", key: "ann", cost: { tokens: 7 } });
  await limiter.check({ policy: "saas", key: "ann", cost: 4 });
  await limiter.check({ policy: "saas", key: "ann", cost: 1, plan: "pro" });
  await limiter.check({ policy: "billing", key: "ann", cost: 4 });
  await limiter.check(MOVED);

  // The ledger keeps the position of a refund while earlier and later units are in use.
  await limiter.check(REFUNDED);
  for (const id of ["job-3", "job-4"]) await limiter.reserve(REFUNDED, { id, ttl: "1h" });
  await limiter.settle({ id: "job-3", ttlMs: 3_600_000, requests: [REFUNDED] }, 0);
}

/** Asserts that the limiter has the counts of `writeStory`. Call it only once: it changes them. */
export async function expectStory(limiter: Limiter): Promise<void> {
  await expectCounts(limiter, COUNTING);

  await limiter.check(ONCE, { id: "order-1" });
  assert.deepEqual(await usageOf(limiter, ONCE), { used: 2, held: 0 }, "a repeated id counts once");

  assert.deepEqual(await usageOf(limiter, JOB), { used: 0, held: 5 });
  assert.deepEqual(await usageOf(limiter, PERMIT), { used: 0, held: 1 });
  await limiter.settle({ id: "job-1", ttlMs: 3_600_000, requests: [JOB] }, 1);
  await limiter.settle({ id: "job-2", ttlMs: 3_600_000, requests: [PERMIT] });
  assert.deepEqual(await usageOf(limiter, JOB), { used: 1, held: 0 });
  assert.deepEqual(await usageOf(limiter, PERMIT), { used: 0, held: 0 });

  const blocked = await limiter.check({ policy: "fixed", key: "blocked" });
  assert.partialDeepStrictEqual(blocked, { allowed: false, retryAfterMs: 3_600_000 });

  assert.deepEqual(await usageOf(limiter, { policy: "ai", key: "ann" }), { used: 7, held: 0 });
  assert.equal((await limiter.usage({ policy: "saas", key: "ann" })).plan, "pro");
  const { remaining } = await limiter.check({ policy: "saas", key: "ann" });
  assert.equal(remaining, 5, "the count of a limit that was not in force");

  const { used, previous, periodEnd, resetAt } = (await limiter.usage(MOVED)).limits[0]!;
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

  assert.deepEqual(await usageOf(limiter, REFUNDED), { used: 3, held: 3 });
  await limiter.settle({ id: "job-4", ttlMs: 3_600_000, requests: [REFUNDED] }, 1);
  assert.deepEqual(await usageOf(limiter, REFUNDED), { used: 4, held: 0 });
}
