// The kinds of options that several algorithms have: units, durations and rates.

import { parseDuration } from "../options/duration.ts";
import {
  BLOCKED_OR_UNLIMITED,
  MAX_UNITS,
  optionError,
  positiveInteger,
} from "../options/options.ts";
import { parseRate, type Rate } from "../options/rate.ts";
import { NAME, NAME_OR_ID, type OptionRule, SOFT, type SoftOptions } from "./algorithm.ts";

/** The most units of an algorithm that stores an entry for each, of 16 bytes or more. */
export const MAX_ENTRIES = 1_000_000;

/** Values that other rate limiters accept for "no limit". */
const NO_LIMIT: readonly unknown[] = [0, -1, Number.POSITIVE_INFINITY, "unlimited"];

/** A required number of units. `reason` explains the maximum in the error message. */
export function unitsOption(
  { max, reason } = { max: MAX_UNITS, reason: "larger counts would not be exact" },
): OptionRule<number> {
  return {
    kind: "integer",
    required: true,
    min: 1,
    max,
    read(field, value) {
      if (!NO_LIMIT.includes(value)) return positiveInteger(field, value, max, reason);
      throw optionError(field, "a positive integer", value, BLOCKED_OR_UNLIMITED);
    },
  };
}

/** A required duration. Its value is in microseconds. */
export const DURATION: OptionRule<number> = {
  kind: "duration",
  required: true,
  read: (field, value) => 1_000 * parseDuration(field, value),
};

/** A required rate. */
export const RATE: OptionRule<Rate> = { kind: "rate", required: true, read: parseRate };

/** At most `limit` units per `window`, e.g. "1m" or a number of milliseconds. */
export interface WindowOptions<Unit extends string = string> extends SoftOptions<Unit> {
  /** Units per window. */
  readonly limit: number;
  /** A duration such as "60s" or "15m". A number means milliseconds. */
  readonly window: string | number;
}

export const WINDOW_OPTIONS = {
  limit: unitsOption(),
  window: DURATION,
  name: NAME_OR_ID,
  unit: NAME,
  soft: SOFT,
};

export const WINDOW_WORDS = {
  limit: ["Units per window", 1_000],
  window: ["Length of a window", "1m"],
} as const;
