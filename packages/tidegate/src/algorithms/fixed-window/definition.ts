// Defines the fixed window: its options, its stored form, its description for people, and the public factory.
// The algorithm itself is in arithmetic.ts.

import { validateWord } from "../../options/options.ts";
import { type AlgorithmWords, compileWith, defineAlgorithm } from "../algorithm.ts";
import { WINDOW_OPTIONS, WINDOW_WORDS, type WindowOptions } from "../number-options.ts";
import { FIXED_WINDOW_WIDTH, type FixedWindowLimit } from "./arithmetic.ts";

/** Options of fixedWindow(). */
export interface FixedWindowOptions<Unit extends string = string> extends WindowOptions<Unit> {
  /**
   * "clock" starts the windows of all keys together, at multiples of their length. With "first-request", a key's window
   * starts with its first request after the last window; "gossip" rejects that. Default "clock".
   */
  readonly start?: "clock" | "first-request" | undefined;
}

const STARTS = ["clock", "first-request"] as const;

// A `rule` names the format of a stored state: "fw,60000000" is the code of the algorithm, and the window in
// microseconds. Windows that start with the first request have a third field, which the Lua twin receives as well.
const CODE = "fw";
const ON_REQUEST = 1;

export const FIXED_WINDOW = defineAlgorithm({
  additive: true,
  options: {
    ...WINDOW_OPTIONS,
    start: {
      kind: "text",
      required: false,
      choices: STARTS,
      read: (field, value = "clock") => validateWord(field, value, STARTS),
    },
  },
  compile({ limit, window: windowUs, start, name, soft }): FixedWindowLimit {
    const fields = start === "first-request" ? [CODE, windowUs, ON_REQUEST] : [CODE, windowUs];
    return {
      algorithm: "fixed-window",
      limit,
      windowUs,
      soft,
      name,
      rule: fields.join(","),
      width: FIXED_WINDOW_WIDTH,
      start,
    };
  },
  decode(common, rule): FixedWindowLimit {
    const [, windowUs, onRequest] = rule.split(",");
    const start = onRequest ? "first-request" : "clock";
    return this.compile({ ...common, window: Number(windowUs), start }, {});
  },
  toLua({ limit, windowUs, start }) {
    const onRequest = start === "first-request" ? ON_REQUEST : false;
    return [CODE, limit, windowUs, onRequest];
  },
});

export const FIXED_WINDOW_WORDS: AlgorithmWords<typeof FIXED_WINDOW> = {
  options: {
    ...WINDOW_WORDS,
    start: ["Whether the clock starts a window (default), or the first request of a key", "clock"],
  },
  describe({ limit, window }, { start }) {
    const description = `${limit} per ${window}`;
    return start === "first-request" ? `${description} from the first request` : description;
  },
};

/**
 * Creates a fixed window: at most `limit` units per window. By default, windows are aligned to the epoch, so "1w"
 * starts on Thursdays; calendarWindow() has weeks and months. Bursts on both sides of a boundary can take 2 × limit
 * within one window's length.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [fixedWindow({ limit: 100, window: "1m" })] };
 */
export function fixedWindow<Unit extends string = never>(
  options: FixedWindowOptions<Unit>,
): { readonly algorithm: "fixed-window" } & FixedWindowOptions<NoInfer<Unit>> {
  compileWith(FIXED_WINDOW, "fixedWindow", options);
  return { algorithm: "fixed-window", ...options };
}
