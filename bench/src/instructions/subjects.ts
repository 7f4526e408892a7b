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
import { requireSettled, type Verdict } from "../verify.ts";

/** A key of the policy that is measured. */
interface Key {
  readonly policy: string;
  readonly key: string;
}

/** One row of the table. */
export interface Subject {
  readonly name: string;
  readonly policy: PolicyOptions;
  /** For how long its keys get checks before they are measured. Default: 0. */
  readonly busyMs?: number;
  /** Default: a check. */
  ask?(limiter: Limiter, key: Key): Promise<Verdict>;
}

/** Large enough that nothing is denied. */
export const LIMIT = 1_000_000;

export const BUSY = "sliding window, busy key";
/** Long enough that only a few checks start a span, even under valgrind. */
const BUSY_WINDOW_MS = 20_000;

export function createSubjects(limit: number): Subject[] {
  const bucket = tokenBucket({ name: "burst", capacity: limit, refill: "10/s" });
  const month = calendarWindow({ name: "month", limit, per: "month" });
  const day = fixedWindow({ name: "day", limit, window: "1d" });

  return [
    {
      name: BUSY,
      policy: { limits: [slidingWindow({ limit, window: `${BUSY_WINDOW_MS}ms` })] },
      busyMs: BUSY_WINDOW_MS,
    },
    {
      name: "sliding window, one span",
      policy: { limits: [slidingWindow({ limit, window: "1h" })] },
    },
    { name: "token bucket", policy: { limits: [bucket] } },
    { name: "fixed window", policy: { limits: [day] } },
    { name: "calendar window", policy: { limits: [month] } },
    { name: "bucket and daily quota", policy: { limits: [bucket, day] } },
    { name: "token bucket with blockFor", policy: { limits: [bucket], blockFor: "1m" } },
    {
      name: "sliding log",
      policy: { limits: [slidingLog({ limit: Math.min(limit, 1_000), window: "1m" })] },
    },
    {
      name: "reserve and settle",
      policy: { limits: [bucket] },
      async ask(limiter, key) {
        const reservation = await limiter.reserve({ ...key, cost: 5 });
        return reservation.allowed
          ? requireSettled(await limiter.settle(reservation, 3))
          : reservation;
      },
    },
  ];
}
