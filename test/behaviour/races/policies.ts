// Policies that the racing processes share. Their windows are so long that no unit returns during a run. So the units
// in use are exactly the sum of the allowed ones.

import {
  concurrency,
  fixedWindow,
  type PolicyOptions,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";

/** The longest possible window. */
const CENTURY = "36500d";

/**
 * Ttl of the permits of `expiring` and `guarded`, if they are not extended. A third of it, after which a holder extends
 * its permit, must not be 1 s: see extendTimeouts().
 */
export const TTL_MS = 3_300;

/** The limit of each policy; the tightest one if it has several. */
export const LIMITS = {
  user: 120,
  organisation: 350,
  endpoint: 500,
  bucket: 350,
  counter: 400,
  pair: 300,
  estimate: 400,
  "estimate-log": 250,
  "estimate-bucket": 300,
  "estimate-few": 6,
  contest: 100,
  held: 24,
  expiring: 12,
  guarded: 3,
} as const;

export type PolicyName = keyof typeof LIMITS;

export const policies: Readonly<Record<PolicyName, PolicyOptions>> = {
  user: { limits: [tokenBucket({ capacity: LIMITS.user, refill: `${LIMITS.user}/${CENTURY}` })] },
  organisation: { limits: [slidingLog({ limit: LIMITS.organisation, window: CENTURY })] },
  endpoint: { limits: [fixedWindow({ limit: LIMITS.endpoint, window: CENTURY })] },
  // 350 units make the refill time of a unit a fraction of a microsecond: 350 has a factor of 7, and 36500 days have
  // none.
  bucket: {
    limits: [tokenBucket({ capacity: LIMITS.bucket, refill: `${LIMITS.bucket}/${CENTURY}` })],
  },
  counter: { limits: [slidingWindow({ limit: LIMITS.counter, window: CENTURY })] },
  pair: {
    limits: [
      fixedWindow({ limit: LIMITS.pair + 150, window: CENTURY, name: "wide" }),
      tokenBucket({ capacity: LIMITS.pair, refill: `${LIMITS.pair}/${CENTURY}`, name: "tight" }),
    ],
  },
  estimate: { limits: [fixedWindow({ limit: LIMITS.estimate, window: CENTURY })] },
  "estimate-log": { limits: [slidingLog({ limit: LIMITS["estimate-log"], window: CENTURY })] },
  "estimate-bucket": {
    limits: [
      tokenBucket({
        // Faster, since a debt as large as the capacity must refill within the longest window too.
        capacity: LIMITS["estimate-bucket"],
        refill: `${LIMITS["estimate-bucket"]}/12000d`,
      }),
    ],
  },
  // One entry per unit: a log in debt is full.
  "estimate-few": { limits: [slidingLog({ limit: LIMITS["estimate-few"], window: CENTURY })] },
  contest: { limits: [fixedWindow({ limit: LIMITS.contest, window: CENTURY })] },
  held: { limits: [concurrency({ limit: LIMITS.held, ttl: "10m" })] },
  expiring: { limits: [concurrency({ limit: LIMITS.expiring, ttl: `${TTL_MS}ms` })] },
  guarded: {
    limits: [concurrency({ limit: LIMITS.guarded, ttl: `${TTL_MS}ms` })],
    plans: { pro: [concurrency({ limit: LIMITS.guarded + 1, ttl: `${TTL_MS}ms` })] },
  },
};

export const QUOTA_UNITS = 1_000;
const quotaOf = (soft: boolean) => ({
  limits: [fixedWindow({ name: "quota", limit: QUOTA_UNITS, window: CENTURY, soft })],
  thresholds: { quota: ["25%", "50%", "80%", "100%"] },
});
export const QUOTAS = { quota: quotaOf(false), "soft-quota": quotaOf(true) };

/** Seven budgets of an AI gateway. */
export const BUDGETS = {
  "ai-user": {
    limits: [
      fixedWindow({ name: "requests", limit: 60, window: CENTURY }),
      tokenBucket({ name: "input", unit: "input", capacity: 500, refill: `500/${CENTURY}` }),
      slidingLog({ name: "output", unit: "output", limit: 800, window: CENTURY }),
      slidingWindow({ name: "money", unit: "microdollars", limit: 2_000, window: CENTURY }),
    ],
  },
  "ai-org": {
    limits: [
      fixedWindow({ name: "input", unit: "input", limit: 1_500, window: CENTURY }),
      tokenBucket({
        name: "money",
        unit: "microdollars",
        capacity: 6_000,
        refill: `6000/${CENTURY}`,
      }),
      concurrency({ name: "streams", limit: 60, ttl: "10m" }),
    ],
  },
} satisfies Record<string, PolicyOptions>;
