// The policies of the race tests, in which several processes use the same keys at once. worker.ts loads all of them.
// Their windows and refills are so slow that no unit returns during a run. So the units in use are exactly the sum of
// the allowed ones. Only permits end sooner.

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

/** The ttl of permits that are meant to expire during a test. A holder extends its permit after a third of it. */
export const TTL_MS = 3_300;

/** The limit of each policy; the tightest one if it has several. */
export const LIMITS = {
  // For checks. A list takes from the first three at once; the others add more kinds of limits.
  user: 120,
  organisation: 350,
  endpoint: 500,
  bucket: 350,
  counter: 400,
  pair: 300,
  // For reservations, which may be settled for more than their estimate.
  estimate: 400,
  "estimate-log": 250,
  "estimate-bucket": 300,
  "estimate-few": 6,
  // For calls that compete for one id.
  "shared-id": 100,
  // For permits: those that outlast a test, those that expire, and those that schedule() keeps extending.
  "lasting-permits": 24,
  expiring: 12,
  jobs: 3,
} as const;

export type PolicyName = keyof typeof LIMITS;

export const policies: Readonly<Record<PolicyName, PolicyOptions>> = {
  user: { limits: [tokenBucket({ capacity: LIMITS.user, refill: `${LIMITS.user}/${CENTURY}` })] },
  organisation: { limits: [slidingLog({ limit: LIMITS.organisation, window: CENTURY })] },
  endpoint: { limits: [fixedWindow({ limit: LIMITS.endpoint, window: CENTURY })] },
  // A century is no multiple of 350 microseconds, so this bucket has to count with fractions.
  bucket: {
    limits: [tokenBucket({ capacity: LIMITS.bucket, refill: `${LIMITS.bucket}/${CENTURY}` })],
  },
  counter: { limits: [slidingWindow({ limit: LIMITS.counter, window: CENTURY })] },
  // Two limits, of which the bucket runs out first.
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
  // So small that reservations of one unit fill all its entries, and debts are then charged to a full log.
  "estimate-few": { limits: [slidingLog({ limit: LIMITS["estimate-few"], window: CENTURY })] },
  "shared-id": { limits: [fixedWindow({ limit: LIMITS["shared-id"], window: CENTURY })] },
  "lasting-permits": { limits: [concurrency({ limit: LIMITS["lasting-permits"], ttl: "10m" })] },
  expiring: { limits: [concurrency({ limit: LIMITS.expiring, ttl: `${TTL_MS}ms` })] },
  jobs: {
    limits: [concurrency({ limit: LIMITS.jobs, ttl: `${TTL_MS}ms` })],
    plans: { pro: [concurrency({ limit: LIMITS.jobs + 1, ttl: `${TTL_MS}ms` })] },
  },
};

export const QUOTA_UNITS = 1_000;
const quotaOf = ({ soft }: { soft: boolean }) => ({
  limits: [fixedWindow({ name: "quota", limit: QUOTA_UNITS, window: CENTURY, soft })],
  thresholds: { quota: ["25%", "50%", "80%", "100%"] },
});
/** For the reports of crossed thresholds. A soft quota counts, but never denies. */
export const QUOTAS = { quota: quotaOf({ soft: false }), "soft-quota": quotaOf({ soft: true }) };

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
