// Defines the sliding window: its options, its stored form, its description for people, and the public factory.
// The algorithm itself is in arithmetic.ts.

import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import { WINDOW_OPTIONS, WINDOW_WORDS, type WindowOptions } from "../number-options.ts";
import type { SlidingWindowLimit } from "./arithmetic.ts";
import { SLIDING_WINDOW_WIDTH } from "./key-spans.ts";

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
  describe: ({ limit, window }) => `${limit} in any ${window}`,
};

/**
 * Creates a sliding window: at most `limit` units in the last window. Each unit counts for the length of the window,
 * give or take a twentieth, and a limit of up to 20 is exact. Under gossip, the count is a rougher estimate.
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
