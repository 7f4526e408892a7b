// The calls whose instructions are counted.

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
  /** Default: a check. */
  ask?(limiter: Limiter, key: Key): Promise<{ readonly allowed: boolean; readonly source: string }>;
}

/** Large enough that nothing is denied. */
export const LIMIT = 1_000_000;
const BUCKET = tokenBucket({ name: "burst", capacity: LIMIT, refill: "10/s" });
const MONTH = calendarWindow({ name: "month", limit: LIMIT, per: "month" });
const DAY = fixedWindow({ name: "day", limit: LIMIT, window: "1d" });

export const SUBJECTS: readonly Subject[] = [
  { name: "token bucket", policy: { limits: [BUCKET] } },
  { name: "fixed window", policy: { limits: [DAY] } },
  { name: "sliding window", policy: { limits: [slidingWindow({ limit: LIMIT, window: "1m" })] } },
  { name: "calendar window", policy: { limits: [MONTH] } },
  { name: "bucket and daily quota", policy: { limits: [BUCKET, DAY] } },
  { name: "bucket and monthly quota", policy: { limits: [BUCKET, MONTH] } },
  { name: "sliding log", policy: { limits: [slidingLog({ limit: 1_000, window: "1m" })] } },
  {
    name: "reserve and settle",
    policy: { limits: [BUCKET] },
    async ask(limiter, key) {
      const reservation = await limiter.reserve({ ...key, cost: 5 });
      return { ...reservation, allowed: (await limiter.settle(reservation, 3)).settled };
    },
  },
];
