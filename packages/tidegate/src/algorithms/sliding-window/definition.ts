// The options and words of the sliding window counter, and its factory.

import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import type { CompiledLimit } from "../dispatch.ts";
import { WINDOW_OPTIONS, WINDOW_WORDS, type WindowOptions } from "../number-options.ts";
import { SLIDING_LOG } from "../sliding-log/definition.ts";
import type { SlidingWindowLimit } from "./arithmetic.ts";

export const SLIDING_WINDOW = defineAlgorithm({
  leasable: true,
  options: WINDOW_OPTIONS,
  compile({ limit, window: windowUs, name, soft }): SlidingWindowLimit {
    const rule = `sw,${windowUs}`;
    return { algorithm: "sliding-window", limit, windowUs, soft, name, rule, width: 3 };
  },
});

/**
 * The counters can deny the last unit of an even caller. Up to this limit, that is 5 % or more, and a log takes little
 * memory.
 */
const MAX_LOGGED = 20;

/** Returns a sliding log in place of a small sliding window, and any other limit as it is. */
export function logIfSmall(compiled: CompiledLimit): CompiledLimit {
  const { algorithm, limit, windowUs: window, name, unit, soft } = compiled;
  if (algorithm !== "sliding-window" || limit > MAX_LOGGED) return compiled;
  return { ...compiled, ...SLIDING_LOG.compile({ limit, window, name, unit, soft }, {}) };
}

export const SLIDING_WINDOW_WORDS: AlgorithmWords<typeof SLIDING_WINDOW> = {
  options: WINDOW_WORDS,
  describe: ({ limit, window }) => `about ${limit} in any ${window}`,
};

/**
 * Creates a sliding window counter: at most `limit` units in the last window. The previous clock-aligned window counts
 * in proportion to its overlap, which is exact for evenly spread traffic. Any span of one window's length allows less
 * than 2 × limit. A limit of up to 20 is counted exactly, as by slidingLog(), except with gossip or `maxOvershoot`.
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
