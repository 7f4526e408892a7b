// The budgets of the gateway. Each call takes from its user, its organisation and its upstream.

import { calendarWindow, concurrency, tokenBucket } from "tidegate";

/** Calls cost money, so none passes uncounted. Beside a model's answer, a second for Redis is short. */
const STRICT = { onStoreFailure: "deny", timeout: "1s" } as const;

export const policies = {
  user: {
    ...STRICT,
    limits: [
      tokenBucket({ name: "calls", capacity: 60, refill: "60/m" }),
      tokenBucket({ name: "tokens", unit: "tokens", capacity: 20_000, refill: "20000/m" }),
      concurrency({ name: "streams", limit: 4, ttl: "30s" }),
    ],
  },
  /** For each user, in each process. A body is parsed before the budgets can decide, and all other calls wait. */
  parsing: {
    coordination: "local" as const,
    limits: [tokenBucket({ name: "values", capacity: 500_000, refill: "2000000/m" })],
  },
  org: {
    ...STRICT,
    limits: [
      calendarWindow({ name: "money", unit: "microdollars", limit: 50_000_000, per: "month" }),
    ],
  },
  provider: {
    ...STRICT,
    limits: [
      tokenBucket({ name: "provider", unit: "tokens", capacity: 500_000, refill: "500000/m" }),
    ],
  },
};
