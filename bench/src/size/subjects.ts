// The states whose bytes are measured, the same in memory and in Redis.

import {
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  type Limiter,
  leakyBucket,
  type PolicyOptions,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { AMPLE, WINDOW_MS } from "../first-example/settings.ts";
import type { Verdict } from "../verify.ts";

/** One row of the tables. */
export interface Subject {
  readonly name: string;
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  /** Puts a key into use for longer than the measurement. */
  hold(limiter: Limiter, key: string): Promise<Verdict>;
  /** Whether each `hold` adds an entry to the key. */
  readonly hasEntries?: boolean;
}

export const QUIET = "sliding window, one request";
export const BUSY = "sliding window, busy key";
export const OPEN_RESERVATION = "open reservation";

/** An hour's refill of the buckets. */
const HOUR = 360_000;
const BUCKET = tokenBucket({ capacity: AMPLE, refill: "100/s" });
const SLIDING = slidingWindow({ limit: AMPLE, window: "1h" });
const CALENDAR = calendarWindow({ limit: AMPLE, per: "month" });

function checked(name: string, limits: readonly Limit[], cost = 1): Subject {
  return {
    name,
    policies: { api: { limits } },
    hold: (limiter, key) => limiter.check({ policy: "api", key, cost }),
  };
}

export const SUBJECTS: readonly Subject[] = [
  checked(QUIET, [SLIDING]),
  checked(BUSY, [slidingWindow({ limit: AMPLE, window: `${WINDOW_MS}ms` })]),
  checked("token bucket", [BUCKET], HOUR),
  checked("fixed window", [fixedWindow({ limit: AMPLE, window: "1d" })]),
  { ...checked("sliding log", [slidingLog({ limit: 1_000, window: "1h" })]), hasEntries: true },
  checked("leaky bucket", [leakyBucket({ rate: "100/s", queue: AMPLE - 2 })], HOUR),
  checked("calendar window", [CALENDAR]),
  checked("three limits in one policy", [BUCKET, SLIDING, CALENDAR], HOUR),
  {
    name: "permit",
    policies: { api: { limits: [concurrency({ limit: 1_000, ttl: "1h" })] } },
    hold: (limiter, key) => limiter.reserve({ policy: "api", key }),
    hasEntries: true,
  },
  {
    name: OPEN_RESERVATION,
    policies: { api: { limits: [BUCKET] } },
    hold: (limiter, key) => limiter.reserve({ policy: "api", key, cost: HOUR }),
    hasEntries: true,
  },
];
