// Defines the leaky bucket: its options, its description for people, and the public factory. It compiles to the numbers
// of a token bucket; arithmetic.ts explains why.

import { MAX_UNITS, validateNumber } from "../../options/options.ts";
import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import { NAME, NAME_OR_ID, type NamedOptions } from "../common-options.ts";
import { RATE } from "../number-options.ts";
import { bucketOf } from "../token-bucket/bucket-limit.ts";
import { bucketFormat, validateBucket } from "../token-bucket/definition.ts";
import type { LeakyBucketLimit } from "./arithmetic.ts";

/** Lets units pass at `rate`, e.g. "10/s", while up to `queue` units wait. */
export interface LeakyBucketOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /** Steady rate at which units pass, such as "10/s". */
  readonly rate: string;
  /** Units that may wait for their turn. Further requests are denied. */
  readonly queue: number;
}

/** The capacity is one more than the queue, and must not exceed MAX_UNITS. */
const QUEUE_RANGE = { min: 0, max: MAX_UNITS - 1 };

// It is not `additive`: a delay depends on the requests of all nodes, so nodes cannot count apart.
export const LEAKY_BUCKET = defineAlgorithm({
  delays: true,
  options: {
    rate: RATE,
    queue: {
      kind: "integer",
      required: true,
      ...QUEUE_RANGE,
      read: (field, value) => validateNumber(field, value, { ...QUEUE_RANGE, whole: true }),
    },
    name: NAME_OR_ID,
    unit: NAME,
  },
  compile({ rate, queue, name }, written): LeakyBucketLimit {
    // One unit passes at once, while `queue` units wait.
    const bucket = bucketOf({ capacity: queue + 1, ...rate, name });
    validateBucket(bucket, { field: "rate", rate: written.rate, size: `a queue of ${queue}` });

    // A `rule` names the format of a stored state, and begins with a code: "tb" for a token bucket, "lb" for this one.
    const rule = bucket.rule.replace("tb", "lb");
    return { algorithm: "leaky-bucket", ...bucket, rule };
  },
  ...bucketFormat("leaky-bucket"),
});

export const LEAKY_BUCKET_WORDS: AlgorithmWords<typeof LEAKY_BUCKET> = {
  options: {
    rate: ["Steady rate at which units pass", "10/s"],
    queue: ["Units that may wait for their turn", 50],
  },
  describe({ rate, queue }) {
    const waiting = queue === "0" ? "none" : `up to ${queue}`;
    return `${rate}, ${waiting} waiting`;
  },
};

/**
 * Creates a leaky bucket that works as a queue: units pass evenly spaced at `rate`. An early request is allowed with
 * the time to wait in `decision.delayMs`; if `queue` units are waiting already, it is denied.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [leakyBucket({ rate: "5/s", queue: 20 })] };
 */
export function leakyBucket<Unit extends string = never>(
  options: LeakyBucketOptions<Unit>,
): { readonly algorithm: "leaky-bucket" } & LeakyBucketOptions<NoInfer<Unit>> {
  compileWith(LEAKY_BUCKET, "leakyBucket", options);
  return { algorithm: "leaky-bucket", ...options };
}
