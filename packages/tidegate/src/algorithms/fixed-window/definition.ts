// Defines the fixed window: its options, its stored form, its description for people, and the public factory.
// The algorithm itself is in arithmetic.ts.

import { validateWord } from "../../options/options.ts";
import {
  type AlgorithmWords,
  type CommonValues,
  compileWith,
  defineAlgorithm,
} from "../algorithm.ts";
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

/** Stands for this algorithm in a stored state, and in the script of Redis. */
const CODE = "fw";
/** Marks a window that starts with the first request, in both places. */
const ON_REQUEST = 1;

export const FIXED_WINDOW = defineAlgorithm({
  // Nodes can count apart, and add up their units later.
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
  compile: (values) => createLimit(values, { windowUs: values.window, start: values.start }),
  decode: (common, rule) => createLimit(common, parseRule(rule)),
  toLua({ limit, windowUs, start }) {
    const onRequest = start === "first-request" ? ON_REQUEST : false;
    return [CODE, limit, windowUs, onRequest];
  },
});

/** The options that give a stored count its meaning. */
type Timing = Pick<FixedWindowLimit, "windowUs" | "start">;

function createLimit(
  { limit, name, soft }: Omit<CommonValues, "unit">,
  timing: Timing,
): FixedWindowLimit {
  return {
    algorithm: "fixed-window",
    limit,
    windowUs: timing.windowUs,
    soft,
    name,
    rule: formatRule(timing),
    width: FIXED_WINDOW_WIDTH,
    start: timing.start,
  };
}

/** A rule is stored with each count: "fw,60000000" for a minute of the clock, or "fw,60000000,1" with ON_REQUEST. */
function formatRule({ windowUs, start }: Timing): string {
  return start === "clock" ? `${CODE},${windowUs}` : `${CODE},${windowUs},${ON_REQUEST}`;
}

function parseRule(rule: string): Timing {
  const [_code, windowUs, onRequest] = rule.split(",");
  return { windowUs: Number(windowUs), start: onRequest ? "first-request" : "clock" };
}

/** The texts for forms and summaries. Each option has a description and an example. */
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
