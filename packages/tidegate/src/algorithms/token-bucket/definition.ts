// The options and words of the token bucket, and its factory.

import { optionError } from "../../options/options.ts";
import { invalid, show } from "../../options/problem.ts";
import {
  type AlgorithmWords,
  type CommonValues,
  compileWith,
  defineAlgorithm,
  NAME,
  NAME_OR_ID,
  SOFT,
  type SoftOptions,
} from "../algorithm.ts";
import { RATE, unitsOption } from "../number-options.ts";
import { type BucketLimit, bucketOf, MAX_FILL_US, type TokenBucketLimit } from "./arithmetic.ts";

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
    validateBucket(bucket, "refill", written.refill, `a capacity of ${capacity}`);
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

/** Both buckets have one format. Decoding skips validateBucket(), because a node's share may exceed its bounds. */
export function bucketFormat<const Name extends string>(algorithm: Name) {
  return {
    decode({ limit: capacity, name, soft }: CommonValues, rule: string) {
      const [, periodUs, units] = rule.split(",");
      const rate = { periodUs: Number(periodUs), units: Number(units) };
      return { algorithm, ...bucketOf({ capacity, ...rate, name, soft }), rule };
    },
    toLua({ rule, limit, periodUs, units }: BucketLimit) {
      // Redis reads `false` faster than a number.
      return [rule.slice(0, 2), limit, periodUs, units !== 1 && units];
    },
  };
}

/** Rejects rates that the bucket cannot compute exactly, and buckets that take more than 100 years to fill. */
export function validateBucket(
  limit: BucketLimit,
  field: string,
  rate: unknown,
  size: string,
): void {
  if (limit.windowUs > MAX_FILL_US) {
    throw invalid({ path: [field], wrong: `must fill ${size} within 36500d`, got: show(rate) });
  }
  if (limit.limit * limit.units > 2 ** 52) {
    const expected = `a rate that stays exact with ${size}`;
    throw optionError(field, expected, rate, "write one with fewer digits, or use a window");
  }
}
