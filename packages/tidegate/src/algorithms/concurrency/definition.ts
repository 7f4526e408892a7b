// Defines the concurrency limit: its options, its stored form, its description for people, and the public factory.
// The algorithm itself is in arithmetic.ts.

import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import { NAME, NAME_OR_ID, type NamedOptions } from "../common-options.ts";
import { DURATION, MAX_ENTRIES, unitsOption } from "../number-options.ts";
import { CONCURRENCY_WIDTH, type ConcurrencyLimit } from "./arithmetic.ts";

/** At most `limit` units held at once. A permit expires after `ttl`, e.g. "30s", unless it is extended. */
export interface ConcurrencyOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /** Units that may be held at once, from 0 to 1,000,000. */
  readonly limit: number;
  /** Time until a permit expires unless it is extended, such as "30s". */
  readonly ttl: string;
}

/**
 * The code of the algorithm. It is also the whole `rule`, which names the format of a stored state: each permit has its
 * own expiry, so a new ttl needs no conversion.
 */
const CODE = "cc";

export const CONCURRENCY = defineAlgorithm({
  holdsPermits: true,
  options: {
    limit: unitsOption({
      max: MAX_ENTRIES,
      reason: "each permit needs memory",
    }),
    ttl: DURATION,
    name: NAME_OR_ID,
    unit: NAME,
  },
  compile({ limit, ttl: ttlUs, name }): ConcurrencyLimit {
    return {
      algorithm: "concurrency",
      limit,
      // Every algorithm keeps its one duration in this field.
      windowUs: ttlUs,
      soft: false,
      name,
      rule: CODE,
      width: CONCURRENCY_WIDTH,
    };
  },
  // The ttl is not in the rule, so it is stored beside it.
  encode: ({ windowUs: ttlUs }) => [ttlUs],
  decode(common, _rule, [ttl]): ConcurrencyLimit {
    return this.compile({ ...common, ttl: Number(ttl) }, {});
  },
  toLua: ({ limit, windowUs: ttlUs }) => [CODE, limit, ttlUs],
});

export const CONCURRENCY_WORDS: AlgorithmWords<typeof CONCURRENCY> = {
  options: {
    limit: ["Units that may be held at once", 10],
    ttl: ["Time until a permit expires, unless it is extended", "30s"],
  },
  describe: ({ limit, ttl }) => `${limit} concurrent, each held for up to ${ttl}`,
};

/**
 * Creates a concurrency limit: at most `limit` units held at once, by permits that callers reserve and settle. A
 * permit that is neither settled nor extended expires after its `ttl`.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [concurrency({ limit: 5, ttl: "30s" })] };
 */
export function concurrency<Unit extends string = never>(
  options: ConcurrencyOptions<Unit>,
): { readonly algorithm: "concurrency" } & ConcurrencyOptions<NoInfer<Unit>> {
  compileWith(CONCURRENCY, "concurrency", options);
  return { algorithm: "concurrency", ...options };
}
