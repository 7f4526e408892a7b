// The options and words of the fixed window, and its factory.

import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import { WINDOW_OPTIONS, WINDOW_WORDS, type WindowOptions } from "../number-options.ts";
import type { FixedWindowLimit } from "./arithmetic.ts";

/**
 * Marks a window that starts with a key's first request. Only the drop-in stores can set it, because leases and gossip
 * need the same windows on all nodes.
 */
const FROM_FIRST_REQUEST = Symbol("from first request");

export const FIXED_WINDOW = defineAlgorithm({
  leasable: true,
  options: WINDOW_OPTIONS,
  compile({ limit, window: windowUs, name, soft }, written): FixedWindowLimit {
    const [gridUs, suffix] = FROM_FIRST_REQUEST in written ? [1, ",1"] : [windowUs, ""];
    const rule = `fw,${windowUs}${suffix}`;
    return { algorithm: "fixed-window", limit, windowUs, soft, name, rule, width: 2, gridUs };
  },
});

export const FIXED_WINDOW_WORDS: AlgorithmWords<typeof FIXED_WINDOW> = {
  options: WINDOW_WORDS,
  describe: ({ limit, window }) => `${limit} per ${window}`,
};

/**
 * Creates a fixed window: at most `limit` units per window. Windows are aligned to the epoch, so "1w" starts on
 * Thursdays; calendarWindow() has weeks and months. Bursts on both sides of a boundary can take 2 × limit within one
 * window's length.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [fixedWindow({ limit: 100, window: "1m" })] };
 */
export function fixedWindow<Unit extends string = never>(
  options: WindowOptions<Unit>,
): { readonly algorithm: "fixed-window" } & WindowOptions<NoInfer<Unit>> {
  compileWith(FIXED_WINDOW, "fixedWindow", options);
  return { algorithm: "fixed-window", ...options };
}

/** Like fixedWindow(), but a key's first request starts its window. Only for the drop-in stores. */
export function windowFromFirstRequest(options: WindowOptions): ReturnType<typeof fixedWindow> {
  return Object.assign(fixedWindow(options), { [FROM_FIRST_REQUEST]: true });
}
