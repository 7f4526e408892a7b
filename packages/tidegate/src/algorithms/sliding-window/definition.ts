// Defines the sliding window counter: its options, its stored form, its description for people, and the public
// factory. The algorithm itself is in arithmetic.ts.

import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import { WINDOW_OPTIONS, WINDOW_WORDS, type WindowOptions } from "../number-options.ts";
import { SLIDING_WINDOW_WIDTH, type SlidingWindowLimit } from "./arithmetic.ts";

export const SLIDING_WINDOW = defineAlgorithm({
  additive: true,
  options: WINDOW_OPTIONS,
  compile({ limit, window: windowUs, name, soft }): SlidingWindowLimit {
    // The rule names the format of a stored state. It leaves out `limit`, so a new limit needs no conversion.
    const rule = `sw,${windowUs}`;
    return {
      algorithm: "sliding-window",
      limit,
      windowUs,
      soft,
      name,
      rule,
      width: SLIDING_WINDOW_WIDTH,
    };
  },
  decode(common, rule): SlidingWindowLimit {
    const [, windowUs] = rule.split(",");
    return this.compile({ ...common, window: Number(windowUs) }, {});
  },
  toLua: ({ limit, windowUs }) => ["sw", limit, windowUs],
});

export const SLIDING_WINDOW_WORDS: AlgorithmWords<typeof SLIDING_WINDOW> = {
  options: WINDOW_WORDS,
  describe: ({ limit, window }) => `about ${limit} in any ${window}`,
};

/**
 * Creates a sliding window counter: at most `limit` units in the last window. The previous clock-aligned window counts
 * in proportion to its overlap, which is exact for evenly spread traffic. Any span of one window's length allows less
 * than 2 × limit. A limit of up to 20 is counted exactly, as by slidingLog(), except with gossip or `minCredit`.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [slidingWindow({ limit: 100, window: "1m" })] };
 */
export function slidingWindow<Unit extends string = never>(
  options: WindowOptions<Unit>,
): { readonly algorithm: "sliding-window" } & WindowOptions<NoInfer<Unit>> {
  compileWith(SLIDING_WINDOW, "slidingWindow", options);
  return { algorithm: "sliding-window", ...options };
}
