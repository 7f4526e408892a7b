// Defines the sliding window log: its options, its stored form, its description for people, and the public
// factory. The algorithm itself is in arithmetic.ts.

import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import {
  MAX_ENTRIES,
  unitsOption,
  WINDOW_OPTIONS,
  WINDOW_WORDS,
  type WindowOptions,
} from "../number-options.ts";
import { SLIDING_LOG_WIDTH, type SlidingLogLimit } from "./arithmetic.ts";

export const SLIDING_LOG = defineAlgorithm({
  options: {
    ...WINDOW_OPTIONS,
    limit: unitsOption({
      max: MAX_ENTRIES,
      reason: "each unit can need its own memory; a sliding-window allows more",
    }),
  },
  compile({ limit, window: windowUs, name, soft }): SlidingLogLimit {
    // The rule names the format of a stored state. It leaves out `limit`, so a new limit needs no conversion.
    const rule = `sl,${windowUs}`;
    return {
      algorithm: "sliding-log",
      limit,
      windowUs,
      soft,
      name,
      rule,
      width: SLIDING_LOG_WIDTH,
    };
  },
  decode(common, rule): SlidingLogLimit {
    const [, windowUs] = rule.split(",");
    return this.compile({ ...common, window: Number(windowUs) }, {});
  },
  toLua: ({ limit, windowUs }) => ["sl", limit, windowUs],
});

export const SLIDING_LOG_WORDS: AlgorithmWords<typeof SLIDING_LOG> = {
  options: WINDOW_WORDS,
  describe: ({ limit, window }) => `${limit} in any ${window}`,
};

/**
 * Creates a sliding window log: at most `limit` units in any span of one window's length, exactly. It stores one entry
 * for each instant at which units were taken, so a key needs memory for up to `limit` entries.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [slidingLog({ limit: 5, window: "15m" })] };
 */
export function slidingLog<Unit extends string = never>(
  options: WindowOptions<Unit>,
): { readonly algorithm: "sliding-log" } & WindowOptions<NoInfer<Unit>> {
  compileWith(SLIDING_LOG, "slidingLog", options);
  return { algorithm: "sliding-log", ...options };
}
