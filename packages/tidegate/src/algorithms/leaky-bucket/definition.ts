// The options and words of the leaky bucket, and its factory.

import { MAX_UNITS, validateNumber } from "../../options/options.ts";
import {
  type AlgorithmWords,
  compileWith,
  defineAlgorithm,
  NAME,
  NAME_OR_ID,
  type NamedOptions,
} from "../algorithm.ts";
import { RATE } from "../number-options.ts";
import { bucketOf } from "../token-bucket/arithmetic.ts";
import { bucketFormat, validateBucket } from "../token-bucket/definition.ts";
import type { LeakyBucketLimit } from "./arithmetic.ts";

/** Lets units pass at `rate`, e.g. "10/s", while up to `queue` units wait. */
export interface LeakyBucketOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /** Steady rate at which units pass, such as "10/s". */
  readonly rate: string;
  /** Units that may wait for their turn. Further requests are denied. */
  readonly queue: number;
}

const QUEUE = { min: 0, max: MAX_UNITS - 1 };

// Not additive: a single node cannot compute the delay of a request.
export const LEAKY_BUCKET = defineAlgorithm({
  delays: true,
  options: {
    rate: RATE,
    queue: {
      kind: "integer",
      required: true,
      ...QUEUE,
      read: (field, value) => validateNumber(field, value, { ...QUEUE, whole: true }),
    },
    name: NAME_OR_ID,
    unit: NAME,
  },
  compile({ rate, queue, name }, written): LeakyBucketLimit {
    const bucket = bucketOf({ capacity: queue + 1, ...rate, name });
    validateBucket(bucket, "rate", written.rate, `a queue of ${queue}`);
    return { algorithm: "leaky-bucket", ...bucket, rule: bucket.rule.replace("tb", "lb") };
  },
  ...bucketFormat("leaky-bucket"),
});

export const LEAKY_BUCKET_WORDS: AlgorithmWords<typeof LEAKY_BUCKET> = {
  options: {
    rate: ["Steady rate at which units pass", "10/s"],
    queue: ["Units that may wait for their turn", 50],
  },
  describe: ({ rate, queue }) => `${rate}, ${queue === "0" ? "none" : `up to ${queue}`} waiting`,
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
