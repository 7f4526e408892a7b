// The options and words of the fair share, and its factory.

import { optionError } from "../../options/options.ts";
import { invalid, show } from "../../options/problem.ts";
import {
  type AlgorithmWords,
  compileWith,
  defineAlgorithm,
  NAME,
  NAME_OR_ID,
  type NamedOptions,
} from "../algorithm.ts";
import { optional, RATE, unitsOption } from "../number-options.ts";
import { MAX_FILL_US } from "../token-bucket/arithmetic.ts";
import type { FairShareLimit } from "./arithmetic.ts";

/** One bucket for all keys of a policy. A plan or an override sets only `weight` and `guaranteed`. */
export interface FairShareOptions<Unit extends string = string> extends NamedOptions<Unit> {
  /** Units in the common bucket, up to 1,000,000,000. Required in the policy's own `limits`. */
  readonly capacity?: number | undefined;
  /** The rate that all keys share, such as "1000/s". Required in the policy's own `limits`. */
  readonly refill?: string | undefined;
  /** The key's share in relation to other busy keys, 1 to 1,000; default 1. */
  readonly weight?: number | undefined;
  /** A rate that the key gets before the rest is shared by weight, such as "100/s". */
  readonly guaranteed?: string | undefined;
}

const NO_RATE = { units: 0, periodUs: 1 };

export const FAIR_SHARE = defineAlgorithm({
  options: {
    capacity: optional(unitsOption({ max: 1e9, reason: "larger shares would not be exact" })),
    refill: optional(RATE),
    weight: optional(unitsOption({ max: 1_000, reason: "smaller shares would not be exact" })),
    guaranteed: optional(RATE),
    name: NAME_OR_ID,
    unit: NAME,
  },
  // Without capacity and refill, the result only describes the limit. policy/fair-shares.ts adds them before it counts.
  compile(
    { capacity = 0, refill, weight = 1, guaranteed = NO_RATE, name },
    written,
  ): FairShareLimit {
    const { units, periodUs } = refill ?? NO_RATE;
    const windowUs = Math.ceil((capacity * periodUs) / (units || 1)) || 1;
    if (windowUs > MAX_FILL_US) {
      const wrong = `must fill a capacity of ${capacity} within 36500d`;
      throw invalid({ path: ["refill"], wrong, got: show(written.refill) });
    }
    if (refill && guaranteed.units * periodUs > units * guaranteed.periodUs)
      throw optionError(
        "guaranteed",
        `at most the refill of ${written.refill}`,
        written.guaranteed,
      );
    return {
      algorithm: "fair-share",
      apart: "share",
      name,
      limit: capacity,
      windowUs,
      units,
      periodUs,
      weight,
      guaranteed,
      soft: false,
      rule: "10fs",
      width: 10,
    };
  },
});

export const FAIR_SHARE_WORDS: AlgorithmWords<typeof FAIR_SHARE> = {
  options: {
    capacity: [
      "Experimental. Units in the bucket of all keys. Plans and overrides leave it out",
      1_000,
    ],
    refill: ["Experimental. Rate that all keys share. Plans and overrides leave it out", "1000/s"],
    weight: ["Experimental. Share of a key in relation to other busy keys; default 1", 4],
    guaranteed: ["Experimental. Rate that a key gets before the rest is shared", "100/s"],
  },
  describe({ capacity, refill, guaranteed }, { weight }) {
    const bucket =
      capacity && refill
        ? `burst of ${capacity} shared by all keys, refilled at ${refill}`
        : "a fair share";
    return `${bucket}, with weight ${weight}${guaranteed && ` and ${guaranteed} guaranteed`}`;
  },
};

/**
 * Creates a fair share: all keys of the policy take from one bucket. A lone key gets the whole rate, and busy keys
 * share it by their weights. Keys must be authenticated, because each new key gets a share.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [fairShare({ capacity: 1_000, refill: "100/s" })] };
 * @experimental
 */
export function fairShare<Unit extends string = never>(
  options: FairShareOptions<Unit>,
): { readonly algorithm: "fair-share" } & FairShareOptions<NoInfer<Unit>> {
  compileWith(FAIR_SHARE, "fairShare", options);
  return { algorithm: "fair-share", ...options };
}
