// Defines the token bucket: its options and their validation, its description for people, and the public factory.
// The algorithm itself is in arithmetic.ts.

import { optionError } from "../../options/options.ts";
import { invalid, show } from "../../options/problem.ts";
import {
  type AlgorithmWords,
  type CommonValues,
  compileWith,
  defineAlgorithm,
} from "../algorithm.ts";
import { NAME, NAME_OR_ID, SOFT, type SoftOptions } from "../common-options.ts";
import { RATE, unitsOption } from "../number-options.ts";
import {
  type BucketLimit,
  bucketOf,
  MAX_EXACT,
  MAX_FILL_US,
  type TokenBucketLimit,
} from "./bucket-limit.ts";

/** A bucket of `capacity` units, refilled at the rate `refill`, e.g. "10/s". */
export interface TokenBucketOptions<Unit extends string = string> extends SoftOptions<Unit> {
  /** The largest burst, in units. A new key starts with all of them. */
  readonly capacity: number;
  /** Rate at which units come back, such as "10/s" or "100/15m". */
  readonly refill: string;
}

export const TOKEN_BUCKET = defineAlgorithm({
  additive: true,
  options: {
    capacity: unitsOption({ min: 1 }),
    refill: RATE,
    name: NAME_OR_ID,
    unit: NAME,
    soft: SOFT,
  },
  compile({ capacity, refill, name, soft }, written): TokenBucketLimit {
    const bucket = bucketOf({ capacity, ...refill, name, soft });
    const size = `a capacity of ${capacity}`;
    validateBucket(bucket, { field: "refill", rate: written.refill, size });
    return { algorithm: "token-bucket", ...bucket };
  },
  ...bucketFormat("token-bucket"),
});

export const TOKEN_BUCKET_WORDS: AlgorithmWords<typeof TOKEN_BUCKET> = {
  options: {
    capacity: ["The largest burst, in units", 100],
    refill: ["Rate at which units come back", "10/s"],
  },
  describe: ({ capacity, refill }) => `burst of ${capacity}, refilled at ${refill}`,
};

/**
 * Creates a token bucket: bursts of up to `capacity` units, and the rate `refill` in the long run. In any span of
 * length t it allows at most capacity + rate × t.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [tokenBucket({ capacity: 100, refill: "10/s" })] };
 */
export function tokenBucket<Unit extends string = never>(
  options: TokenBucketOptions<Unit>,
): { readonly algorithm: "token-bucket" } & TokenBucketOptions<NoInfer<Unit>> {
  compileWith(TOKEN_BUCKET, "tokenBucket", options);
  return { algorithm: "token-bucket", ...options };
}

// The rest serves the leaky bucket too.

const CODE_LENGTH = 2;

/**
 * Returns `decode` and `toLua` for a token bucket or a leaky bucket. Both have a rule such as "tb,100000,1,50": the
 * code of the algorithm, the period in microseconds, the units per period, and the capacity.
 */
export function bucketFormat<const Name extends string>(algorithm: Name) {
  return {
    // This skips validateBucket(), because one node's share of a valid bucket may exceed its bounds.
    decode({ limit: capacity, name, soft }: CommonValues, rule: string) {
      const [, periodUs, units] = rule.split(",");
      const rate = { periodUs: Number(periodUs), units: Number(units) };
      return { algorithm, ...bucketOf({ capacity, ...rate, name, soft }), rule };
    },
    toLua({ rule, limit, periodUs, units }: BucketLimit) {
      const code = rule.slice(0, CODE_LENGTH);
      // Most rates have one unit per period. `false` stands for that, because Redis reads it faster than a number.
      return [code, limit, periodUs, units === 1 ? false : units];
    },
  };
}

/** The options of a bucket, as an error message shows them. */
interface WrittenBucket {
  /** The name of the option with the rate, and its value as written. */
  readonly field: string;
  readonly rate: unknown;
  /** Such as "a capacity of 100". */
  readonly size: string;
}

/** Rejects a bucket that takes more than 100 years to fill, or whose rate it cannot compute exactly. */
export function validateBucket(
  { windowUs: fillUs, limit: capacity, units: unitsPerPeriod }: BucketLimit,
  { field, rate, size }: WrittenBucket,
): void {
  if (fillUs > MAX_FILL_US) {
    throw invalid({ path: [field], wrong: `must fill ${size} within 36500d`, got: show(rate) });
  }
  if (capacity * unitsPerPeriod > MAX_EXACT) {
    const expected = `a rate that stays exact with ${size}`;
    throw optionError(field, expected, rate, "write one with fewer digits, or use a window");
  }
}
