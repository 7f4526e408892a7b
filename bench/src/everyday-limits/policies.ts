// Limits that people commonly write, by their names in the tables.

import {
  calendarWindow,
  fixedWindow,
  type PolicyOptions,
  slidingWindow,
  tokenBucket,
} from "tidegate";

type Policies = Readonly<Record<string, Pick<PolicyOptions, "limits" | "minCredit">>>;

const BUCKET_OF_100 = tokenBucket({ capacity: 100, refill: "10/s" });
const BUCKET_OF_20 = tokenBucket({ capacity: 20, refill: "10/s" });
const BUCKET_OF_10 = tokenBucket({ capacity: 10, refill: "10/s" });

export const QUARTER_HOUR = {
  name: "100 in 15 minutes",
  limits: [fixedWindow({ limit: 100, window: "15m" })],
};

/** Its daily limit is so small that a node needs hours to earn its credit. */
export const SMALL_DAILY = {
  name: "60 a minute, and 1,000 a day",
  limits: [slidingWindow({ limit: 60, window: "1m" }), fixedWindow({ limit: 1_000, window: "1d" })],
};

export const POLICIES: Policies = {
  "a bucket of 100": { limits: [BUCKET_OF_100] },
  "100 a minute": { limits: [slidingWindow({ limit: 100, window: "1m" })] },
  [QUARTER_HOUR.name]: { limits: QUARTER_HOUR.limits },
  "1,000 an hour": { limits: [slidingWindow({ limit: 1_000, window: "1h" })] },
  "a bucket of 100, and 10,000 a day": {
    limits: [BUCKET_OF_100, fixedWindow({ limit: 10_000, window: "1d" })],
  },
  [SMALL_DAILY.name]: { limits: SMALL_DAILY.limits },
  "a bucket of 20": { limits: [BUCKET_OF_20] },
  "a bucket of 20, with `minCredit: 5`": { limits: [BUCKET_OF_20], minCredit: 5 },
  "a bucket of 10": { limits: [BUCKET_OF_10] },
  "a bucket of 10, with `minCredit: 5`": { limits: [BUCKET_OF_10], minCredit: 5 },
  "a bucket of 100, and a monthly quota": {
    limits: [BUCKET_OF_100, calendarWindow({ limit: 300_000, per: "month" })],
  },
};
