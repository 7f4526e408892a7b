// The rules for the numeric options that several algorithms have: numbers of units, durations and rates. A rule checks
// the value that a user has written, and returns it in the form to compute with.

import { parseDurationWithUnit } from "../options/duration.ts";
import { MAX_UNITS, NONE_OR_UNLIMITED, optionError, positiveInteger } from "../options/options.ts";
import { parseRate, type Rate } from "../options/rate.ts";
import type { OptionRule } from "./algorithm.ts";
import { NAME, NAME_OR_ID, SOFT, type SoftOptions } from "./common-options.ts";

/** The largest limit of a sliding log or a concurrency limit. Each unit can need an entry of 16 bytes or more. */
export const MAX_ENTRIES = 1_000_000;

/** Values that other rate limiters accept for "no limit". */
const NO_LIMIT: readonly unknown[] = [0, -1, Number.POSITIVE_INFINITY, "unlimited"];

interface UnitsRange {
  readonly min?: 0 | 1;
  readonly max?: number;
  /** Explains the maximum in the error message. */
  readonly reason?: string;
}

/** A required number of units. */
export function unitsOption({
  min = 0,
  max = MAX_UNITS,
  reason = "larger counts would not be exact",
}: UnitsRange = {}): OptionRule<number> {
  const expected = min === 0 ? "0 or a positive integer" : "a positive integer";
  return {
    kind: "integer",
    required: true,
    min,
    max,
    read(field, value) {
      if (value === min) return min;

      // Only the maximum is left to check for these. Other values need the message below.
      const isPositiveInteger = Number.isInteger(value) && Number(value) > 0;
      if (isPositiveInteger) return positiveInteger(field, value, max, reason);

      const remedy = NO_LIMIT.includes(value) ? NONE_OR_UNLIMITED : undefined;
      throw optionError(field, expected, value, remedy);
    },
  };
}

/** A required duration. Its value is in microseconds. */
export const DURATION: OptionRule<number> = {
  kind: "duration",
  required: true,
  read: (field, value) => 1_000 * parseDurationWithUnit(field, value),
};

/** A required rate, such as "10/s". */
export const RATE: OptionRule<Rate> = { kind: "rate", required: true, read: parseRate };

/** At most `limit` units per `window`. */
export interface WindowOptions<Unit extends string = string> extends SoftOptions<Unit> {
  /** Units per window. 0 denies every request that needs one. */
  readonly limit: number;
  /** A duration such as "60s" or "15m". A bare number is rejected. */
  readonly window: string;
}

/** The rules of WindowOptions, which the fixed window, the sliding window and the sliding log share. */
export const WINDOW_OPTIONS = {
  limit: unitsOption(),
  window: DURATION,
  name: NAME_OR_ID,
  unit: NAME,
  soft: SOFT,
};

/** A description and an example for each of their numbers. */
export const WINDOW_WORDS = {
  limit: ["Units per window", 1_000],
  window: ["Length of a window", "1m"],
} as const;
