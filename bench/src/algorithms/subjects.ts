// The measured calls: each algorithm, and the calls beyond a plain check, the same in memory and in Redis. Nothing is
// denied, except in a trial.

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
import { chooseLimit } from "../process/trial.ts";
import { requireSettled, type Verdict } from "../verify.ts";

/** One row of the tables. */
export interface Subject {
  readonly name: string;
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  /** The operation: one call, or two that belong together. */
  ask(limiter: Limiter, key: string): Promise<Verdict>;
  /** Puts a key into use for longer than any measurement. */
  hold?(limiter: Limiter, key: string): Promise<Verdict>;
  /** Whether each `hold` adds an entry to the key. */
  readonly hasEntries?: boolean;
}

/** A state whose bytes are measured. */
export type Held = Omit<Subject, "ask">;

const MAX = 1_000_000_000;
const LIMIT = chooseLimit(MAX);
/** An hour's refill, so that a bucket stays in use for longer than any measurement. */
const HOUR = 360_000;
const BUCKET = tokenBucket({ capacity: LIMIT, refill: "100/s" });
const SLIDING = slidingWindow({ limit: LIMIT, window: "1d" });
const CALENDAR = calendarWindow({ limit: LIMIT, per: "month" });

export const FLEXIBLE = "rate-limiter-flexible";
export const OPEN_RESERVATION = "open reservation";

const check = (limiter: Limiter, key: string) => limiter.check({ policy: "api", key });

function checked(name: string, ...limits: readonly Limit[]): Subject {
  return {
    name,
    policies: { api: { limits } },
    ask: check,
    hold: (limiter, key) => limiter.check({ policy: "api", key, cost: HOUR }),
  };
}

/** The algorithms, the token bucket first. */
export const ALGORITHMS: readonly Subject[] = [
  checked("token bucket", BUCKET),
  checked("fixed window", fixedWindow({ limit: LIMIT, window: "1d" })),
  checked("sliding window", SLIDING),
  {
    name: "sliding log",
    policies: {
      api: { limits: [slidingLog({ limit: chooseLimit(10_000), window: "10s" })] },
      held: { limits: [slidingLog({ limit: 1_000, window: "1h" })] },
    },
    ask: check,
    hold: (limiter, key) => limiter.check({ policy: "held", key }),
    hasEntries: true,
  },
  checked("leaky bucket", leakyBucket({ rate: "100/s", queue: LIMIT - 2 })),
  checked("calendar window", CALENDAR),
  checked("three limits in one policy", BUCKET, SLIDING, CALENDAR),
];

/** Permits and reservations that stay open. */
export const HELD: readonly Held[] = [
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

const QUICK_BUCKET = {
  limits: [tokenBucket({ capacity: chooseLimit(1_000_000), refill: "1000/s" })],
};

/** The budgets of an AI gateway: requests, tokens in and out, and money. */
const BUDGETS = [
  tokenBucket({ name: "requests", capacity: chooseLimit(1_000_000), refill: "1000/s" }),
  fixedWindow({ name: "requests-daily", limit: MAX, window: "1d" }),
  tokenBucket({ name: "input", unit: "input", capacity: MAX, refill: "100000/s" }),
  tokenBucket({ name: "output", unit: "output", capacity: MAX, refill: "100000/s" }),
  fixedWindow({ name: "output-daily", unit: "output", limit: MAX, window: "1d" }),
  calendarWindow({ name: "daily", unit: "microdollars", limit: MAX, per: "day" }),
  calendarWindow({ name: "monthly", unit: "microdollars", limit: MAX, per: "month" }),
];

/** The calls, a plain check first. A bucket is full again before its key's next turn, as for most real keys. */
export const CALLS: readonly Subject[] = [
  { name: "a check", policies: { api: QUICK_BUCKET }, ask: check },
  {
    name: "three keys as one",
    policies: { a: QUICK_BUCKET, b: QUICK_BUCKET, c: QUICK_BUCKET },
    ask: (limiter, key) => {
      return limiter.check([
        { policy: "a", key },
        { policy: "b", key },
        { policy: "c", key },
      ]);
    },
  },
  {
    name: "reserve and settle",
    policies: { api: QUICK_BUCKET },
    async ask(limiter, key) {
      const reservation = await limiter.reserve({ policy: "api", key, cost: 10 }, { ttl: "5s" });
      return reservation.allowed
        ? requireSettled(await limiter.settle(reservation, 4))
        : reservation;
    },
  },
  {
    name: "permit and release",
    policies: { api: { limits: [concurrency({ limit: chooseLimit(100), ttl: "30s" })] } },
    async ask(limiter, key) {
      const permit = await limiter.reserve({ policy: "api", key });
      return permit.allowed ? requireSettled(await limiter.settle(permit)) : permit;
    },
  },
  {
    name: "reserve and settle over seven budgets",
    policies: { api: { limits: BUDGETS } },
    async ask(limiter, key) {
      const cost = { input: 1_200, output: 1_000, microdollars: 830 };
      const reservation = await limiter.reserve({ policy: "api", key, cost }, { ttl: "5s" });
      const used = { input: 1_100, output: 640, microdollars: 510 };
      return reservation.allowed
        ? requireSettled(await limiter.settle(reservation, used))
        : reservation;
    },
  },
];
