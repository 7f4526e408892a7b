// The calls whose instructions are counted, and their goals.

import {
  calendarWindow,
  fixedWindow,
  type Limiter,
  type PolicyOptions,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";

/** A key of the policy that is measured. */
interface Key {
  readonly policy: string;
  readonly key: string;
}

/** One row of the table. */
export interface Subject {
  readonly name: string;
  readonly policy: PolicyOptions;
  /** The most instructions, in thousands: for a call alone, and for each of many at once. */
  readonly goals: readonly [alone: number, atOnce: number];
  /** Brings a key into its state. */
  prepare?(limiter: Limiter, key: Key): Promise<unknown>;
  /** Default: a check. */
  ask?(limiter: Limiter, key: Key): Promise<{ readonly allowed: boolean; readonly source: string }>;
  readonly isDenied?: boolean;
}

/** Large enough that nothing is denied. */
export const LIMIT = 1_000_000;
const bucketOf = (refill: `${number}/s`) => tokenBucket({ name: "burst", capacity: LIMIT, refill });
const BUCKET = bucketOf("10/s");
const MONTH = calendarWindow({ name: "month", limit: LIMIT, per: "month" });
const DAY = fixedWindow({ name: "day", limit: LIMIT, window: "1d" });

const BUCKET_GOALS = [72, 29] as const;
const WINDOW_GOALS = [72, 34] as const;
const TWO_LIMITS_GOALS = [80, 38] as const;

/** The last three are rare, and must not get dearer: their goals are the figures of commit 9c87c4f1. */
export const SUBJECTS: readonly Subject[] = [
  { name: "token bucket", policy: { limits: [BUCKET] }, goals: BUCKET_GOALS },
  { name: "token bucket of 7/s", policy: { limits: [bucketOf("7/s")] }, goals: BUCKET_GOALS },
  {
    name: "token bucket of a plan",
    policy: { limits: [BUCKET], plans: { pro: [bucketOf("20/s")] } },
    goals: BUCKET_GOALS,
    ask: (limiter, key) => limiter.check({ ...key, plan: "pro" }),
  },
  { name: "fixed window", policy: { limits: [DAY] }, goals: WINDOW_GOALS },
  {
    name: "sliding window",
    policy: { limits: [slidingWindow({ limit: LIMIT, window: "1m" })] },
    goals: WINDOW_GOALS,
  },
  { name: "calendar window", policy: { limits: [MONTH] }, goals: WINDOW_GOALS },
  { name: "bucket and daily quota", policy: { limits: [BUCKET, DAY] }, goals: TWO_LIMITS_GOALS },
  {
    name: "bucket and monthly quota",
    policy: { limits: [BUCKET, MONTH] },
    goals: TWO_LIMITS_GOALS,
  },
  {
    name: "sliding log",
    policy: { limits: [slidingLog({ limit: 1_000, window: "1m" })] },
    goals: [230, 108],
  },
  {
    name: "reserve and settle",
    policy: { limits: [BUCKET] },
    goals: [500, 270],
    async ask(limiter, key) {
      const reservation = await limiter.reserve({ ...key, cost: 5 });
      return { ...reservation, allowed: (await limiter.settle(reservation, 3)).settled };
    },
  },
  {
    name: "a blocked key",
    policy: { limits: [BUCKET] },
    goals: [490, 106],
    prepare: (limiter, key) => limiter.block(key, "1h"),
    isDenied: true,
  },
  {
    name: "a key with the count of a removed limit",
    policy: { limits: [BUCKET] },
    goals: [505, 121],
    prepare: (limiter, key) => limiter.check({ ...key, limits: [BUCKET, MONTH] }),
  },
  {
    name: "a key with a history, as after a lease",
    policy: { limits: [BUCKET] },
    goals: [144, 40],
    // The history of a lease would end during the measurement. That of a reset stays for a day.
    prepare: (limiter, key) => limiter.reset(key),
  },
];
