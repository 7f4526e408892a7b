// The options and words of the adaptive limit, and its factory.

import { validateDuration } from "../../options/duration.ts";
import { optionError } from "../../options/options.ts";
import {
  type AlgorithmWords,
  compileWith,
  defineAlgorithm,
  NAME,
  type NamedOptions,
  type OptionRule,
} from "../algorithm.ts";
import { DURATION, MAX_ENTRIES, optional, unitsOption } from "../number-options.ts";
import { ADAPTIVE_WIDTH, type AdaptiveLimit } from "./arithmetic.ts";

/** A limit of requests in flight that holds the mean latency of a backend at `target`. The key names the backend. */
export interface AdaptiveOptions extends Omit<NamedOptions, "unit"> {
  /** The mean latency to hold, such as "60ms": about three times that without load. A number means milliseconds. */
  readonly target: string | number;
  /** Requests in flight that each node always allows. By default the limit can fall below one request. */
  readonly floor?: number | undefined;
  /** The most requests in flight of each priority, on each node. Default 1,000. */
  readonly max?: number | undefined;
  /** Time until a permit expires unless it is extended. Default: 20 times the target, and at least "10s". */
  readonly ttl?: string | number | undefined;
}

const REQUESTS = optional(unitsOption({ most: MAX_ENTRIES, reason: "each permit needs memory" }));
const TARGET: OptionRule<number> = {
  ...DURATION,
  read: (field, value) =>
    1_000 * validateDuration(field, value, { range: "of at most 1h", mostMs: 3_600_000 }),
};

export const ADAPTIVE = defineAlgorithm({
  holdsPermits: true,
  options: { target: TARGET, floor: REQUESTS, max: REQUESTS, ttl: optional(DURATION), name: NAME },
  compile({ target: targetUs, floor = 0.05, max = 1_000, ttl, name }, written): AdaptiveLimit {
    const windowUs = ttl ?? Math.max(20 * targetUs, 10_000_000);
    if (floor > max) throw optionError("floor", `at most max, which is ${max}`, floor);
    if (windowUs <= 2 * targetUs) throw optionError("ttl", "above twice the target", written.ttl);
    return {
      algorithm: "adaptive",
      apart: "adaptive",
      limit: max,
      windowUs,
      targetUs,
      floor,
      soft: false,
      name,
      rule: "ad",
      width: ADAPTIVE_WIDTH,
    };
  },
});

export const ADAPTIVE_WORDS: AlgorithmWords<typeof ADAPTIVE> = {
  options: {
    target: ["Mean latency to hold: about three times that without load", "60ms"],
    floor: ["Requests in flight that each node always allows", 5],
    max: ["Most requests in flight of each priority on each node; default 1,000", 200],
    ttl: ["Time until a permit expires, unless it is extended", "30s"],
  },
  describe: ({ target, max }, { floor }) =>
    `${Math.ceil(floor)} to ${max || "1,000"} at once, to hold a latency of ${target}`,
};

/**
 * Creates an adaptive limit: a concurrency limit that follows the latency and the overload of a backend. Use it with
 * `schedule`, a middleware, or `reserve` and `settle`. Each node counts it alone, whatever the policy's coordination.
 * @throws TidegateError INVALID_OPTION naming the option.
 * @example
 * const policy = { limits: [adaptive({ target: "200ms", max: 100 })] };
 * @experimental
 */
export function adaptive(
  options: AdaptiveOptions,
): { readonly algorithm: "adaptive" } & AdaptiveOptions {
  compileWith(ADAPTIVE, "adaptive", options);
  return { algorithm: "adaptive", ...options };
}
