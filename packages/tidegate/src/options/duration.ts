// Reads options that are durations, such as "500ms", "1h30m" or "2 weeks", and throws an error with a hint if one is
// invalid. duration-text.ts has the grammar.
//
//   parseDuration          any length; a bare number is milliseconds
//   parseBoundedDuration   the same, within a range
//   parseDurationWithUnit  either of those, but a bare number is rejected

import { durationOf, isDurationUnit, tryParseDuration } from "./duration-text.ts";
import { optionError } from "./options.ts";
import { type FieldName, show } from "./problem.ts";

/**
 * The longest wait that is sent to a client: 20 days. JavaScript runs a timer of 2^31 ms or more at once, and some
 * clients add a fifth as jitter.
 */
export const MAX_WAIT_MS = 1_728_000_000;

const EXPECTED = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';

/**
 * Parses a duration: numbers with units, such as "1h30m" or "1 hour 30 minutes", or a number of milliseconds.
 *
 * Units are ms, s, m, h, d (24 hours) and w (7 days), or words such as "sec", "minutes" and "hr", in upper or lower
 * case. They must go from the largest to the smallest. Decimals ("1.5h") must come to whole milliseconds and have a
 * decimal point. Thousands may be grouped with "_", but not with ",", which is ambiguous.
 *
 * Rejected: "1M" (minutes or months?), months and years (no fixed length), and ISO 8601 ("PT1H30M").
 * @returns whole milliseconds, from 1 to 100 years.
 * @throws TidegateError INVALID_OPTION naming `field` and, if the beginning of the text is valid, that beginning.
 */
export function parseDuration(field: FieldName, value: unknown): number {
  const reading = typeof value === "number" ? durationOf(value) : tryParseDuration(value);
  if (reading.kind === "duration") return reading.milliseconds;

  if (reading.kind === "out-of-range") {
    throw optionError(field, `${EXPECTED}, from 1ms to 36500d in whole milliseconds`, value);
  }
  const { read, problem } = reading;
  const remark = read === "" ? problem : `read ${show(read)}, but ${problem}`;
  throw optionError(field, EXPECTED, value, remark);
}

/** Allowed range of a duration, inclusive. `range` describes it in the error, such as "from 10ms to 10s". */
export interface DurationBounds {
  readonly range: string;
  readonly minMs?: number;
  readonly maxMs: number;
}

/** Parses a duration, and throws if it is out of the range. */
export function parseBoundedDuration(
  field: FieldName,
  value: unknown,
  bounds: DurationBounds,
): number {
  const { range, minMs = 1, maxMs } = bounds;
  const milliseconds = parseDuration(field, value);
  if (milliseconds >= minMs && milliseconds <= maxMs) return milliseconds;
  throw optionError(field, `a duration ${range}`, value);
}

/**
 * Parses a duration that needs its unit, because other limiters and languages take seconds in its place. Only short
 * timeouts and intervals take a bare number, as JavaScript's timers do.
 */
export function parseDurationWithUnit(
  field: FieldName,
  value: unknown,
  bounds?: DurationBounds,
): number {
  const milliseconds = bounds
    ? parseBoundedDuration(field, value, bounds)
    : parseDuration(field, value);
  if (typeof value === "number") throw optionError(field, suggestUnits(value), value);
  return milliseconds;
}

/** Whether a wait is the number 0, or a string such as "0ms", which an application gets from `${leftMs}ms`. */
export function isZeroDuration(value: unknown): boolean {
  if (typeof value !== "string") return value === 0;
  return value.startsWith("0") && isDurationUnit(value.slice(1));
}

/** Returns the expected value for the message about a bare number. */
export function suggestUnits(value: number): string {
  return `a duration with its unit, such as "${value}s" or "${value}ms"`;
}

const THOUSANDS_POINT = /(?<![\d.,_])[1-9]\d{0,2}\.\d{3}\s*(?<unit>[a-z]+)/i;

/**
 * Returns how to write a duration such as "3.600s" without doubt, also as the period of a rate; undefined for any other
 * text. This is for files and commands. In code, a point is always the decimal mark.
 */
export function adviseOnDuration(text: string): string | undefined {
  const match = /^\s*\d/.test(text) ? THOUSANDS_POINT.exec(text) : null;
  if (match === null || !isDurationUnit(match.groups!.unit!.toLowerCase())) return undefined;

  const [term] = match;
  const decimal = tryParseDuration(term);
  const otherwise = decimal.kind === "duration" ? `, and otherwise ${decimal.milliseconds}ms` : "";
  return `if the point groups thousands, write ${term.replace(".", "")}${otherwise}`;
}

/** Throws if an option of a command has a duration such as "3.600s". */
export function rejectThousandsPoint(field: FieldName, value: unknown): void {
  const remedy = typeof value === "string" ? adviseOnDuration(value) : undefined;
  if (remedy !== undefined) throw optionError(field, "unambiguous", value, remedy);
}

const FORMATTED_UNITS = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 });

/** Uses the largest unit that divides the period: "1m" for 60 s. The stored ids of limits depend on this format. */
export function formatPeriod(periodUs: number): string {
  // A period has whole milliseconds, so the last unit always divides it.
  const [unit, unitMs] = FORMATTED_UNITS.find(([, ms]) => periodUs % (1_000 * ms) === 0)!;
  return `${periodUs / (1_000 * unitMs)}${unit}`;
}
