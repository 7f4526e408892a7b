// Parses durations: "500ms", "1h30m", "2 weeks". Strings that are ambiguous or have no fixed length are rejected with a
// hint.

import { optionError } from "./options.ts";
import { type FieldName, show } from "./problem.ts";

/** The longest duration: 100 years of 365 days, in milliseconds. Its microseconds are still exact in a double. */
export const MAX_DURATION_MS = 36_500 * 86_400_000;

/**
 * The longest wait that is sent to a client: 20 days. JavaScript runs a timer of 2^31 ms or more at once, and some
 * clients add a fifth as jitter.
 */
export const MAX_WAIT_MS = 1_728_000_000;

/** The longest string that is parsed. Error messages show it whole, and even the worst input takes little time. */
export const MAX_TEXT_LENGTH = 80;

const EXPECTED = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';

const UNIT_MS = mapOfWords([
  [1, "ms msec msecs millisecond milliseconds"],
  [1_000, "s sec secs second seconds"],
  [60_000, "m min mins minute minutes"],
  [3_600_000, "h hr hrs hour hours"],
  [86_400_000, "d day days"],
  [604_800_000, "w wk wks week weeks"],
]);

const CALENDAR =
  "months and years have no fixed length; the algorithm calendar-window counts by the calendar";
const TOO_SHORT = "1ms is the shortest";

/** Each with the reason for the error message. */
const UNSUPPORTED_UNITS = mapOfWords([
  [CALENDAR, "mo mos mon mth mths month months quarter quarters y yr yrs year years"],
  [TOO_SHORT, "us µs μs usec microsecond microseconds ns nsec nanosecond nanoseconds"],
]);

/** Turns rows of a value and its words, with spaces between them, into a map from each word to its value. */
function mapOfWords<T>(rows: readonly (readonly [T, string])[]): ReadonlyMap<string, T> {
  return new Map(rows.flatMap(([value, words]) => words.split(" ").map((word) => [word, value])));
}

/** The result of parsing: a duration, a length outside the range, or the point at which the text became invalid. */
export type DurationReading =
  | { readonly kind: "duration"; readonly milliseconds: number }
  /** Under 1 ms, over 100 years, or not whole milliseconds. */
  | { readonly kind: "out-of-range" }
  /** `read` is the valid beginning of the text, `problem` the error after it. Both may be empty. */
  | { readonly kind: "unread"; readonly read: string; readonly problem: string };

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
  const reading = typeof value === "number" ? durationOf(value) : readDuration(value);
  if (reading.kind === "duration") return reading.milliseconds;

  if (reading.kind === "out-of-range") {
    throw optionError(field, `${EXPECTED}, from 1ms to 36500d in whole milliseconds`, value);
  }
  const { read, problem } = reading;
  const remark = read === "" ? problem : `read ${show(read)}, but ${problem}`;
  throw optionError(field, EXPECTED, value, remark);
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
    ? validateDuration(field, value, bounds)
    : parseDuration(field, value);
  if (typeof value === "number") throw optionError(field, suggestUnits(value), value);
  return milliseconds;
}

/** Whether a wait is 0, with or without a unit. A computed one, such as `${leftMs}ms`, always has its unit. */
export function isZeroDuration(value: unknown): boolean {
  if (typeof value !== "string") return value === 0;
  return value.startsWith("0") && UNIT_MS.has(value.slice(1));
}

/** Returns the expected value for the message about a bare number. */
export function suggestUnits(value: number): string {
  return `a duration with its unit, such as "${value}s" or "${value}ms"`;
}

/** Allowed range of a duration, inclusive. `range` describes it in the error, such as "from 10ms to 10s". */
export interface DurationBounds {
  readonly range: string;
  readonly minMs?: number;
  readonly maxMs: number;
}

/** Parses a duration, and throws if it is out of the range. */
export function validateDuration(field: FieldName, value: unknown, bounds: DurationBounds): number {
  const { range, minMs = 1, maxMs } = bounds;
  const milliseconds = parseDuration(field, value);
  if (milliseconds >= minMs && milliseconds <= maxMs) return milliseconds;
  throw optionError(field, `a duration ${range}`, value);
}

/** A power of ten with as many digits as a string can have decimals, so that decimals add up as exact integers. */
const SCALE = 10n ** BigInt(MAX_TEXT_LENGTH);
/** A whole number with one short unit, such as "10s". */
const USUAL_FORM = /^(\d{1,9})(ms|[smhd])$/;
const ISO_8601 = /^[+-]?p[\dt]/i;
/** One number with its unit, such as the "30m" of "1h30m". It is sticky, so it matches only at its `lastIndex`. */
const TERM = /(\d[\d.,_]*)\s*([a-zµμ]*)\s*/iy;

/** Parses the text of a duration. If it is invalid, the result contains the valid beginning. */
export function readDuration(value: unknown): DurationReading {
  const text = typeof value === "string" ? value.trim() : "";
  if (text === "" || text.length > MAX_TEXT_LENGTH) return unread("", "");

  // For speed, the usual form avoids BigInt. Limits then compile in 0.6 of the time.
  const usual = USUAL_FORM.exec(text);
  if (usual !== null) return durationOf(Number(usual[1]) * UNIT_MS.get(usual[2]!)!);

  if (ISO_8601.test(text)) {
    return unread("", 'ISO 8601 is not supported: for "PT1H30M" write "1h30m"');
  }
  return addUpTerms(text);
}

function addUpTerms(text: string): DurationReading {
  let scaledMs = 0n;
  let previousUnitMs = Number.POSITIVE_INFINITY;

  for (let at = 0; at < text.length; at = TERM.lastIndex) {
    const before = text.slice(0, at);
    const isFirst = at === 0;

    TERM.lastIndex = at;
    const match = TERM.exec(text);
    if (match === null) return unread(before, isFirst ? "" : `not ${show(text.slice(at))}`);
    const [term, digits = "", unit = ""] = match;

    // In "1,500s", the comma may be a decimal mark or may group thousands.
    const number = digits.includes(",") ? undefined : readNumber(digits);
    if (number === undefined) return unread(before, problemOfNumber(digits));

    if (unit === "") return unread(before, isFirst ? "" : `${show(digits)} has no unit`);
    const unitMs = unit === "M" ? undefined : UNIT_MS.get(unit.toLowerCase());
    if (unitMs === undefined) return unread(before + digits, problemOfUnit(unit));
    if (unitMs >= previousUnitMs) {
      const problem = "units go from the largest to the smallest, each once";
      return unread(before, `then ${show(term.trimEnd())}: ${problem}`);
    }

    previousUnitMs = unitMs;
    scaledMs += (number.digits * BigInt(unitMs) * SCALE) / 10n ** BigInt(number.decimals);
  }

  const isWhole = scaledMs % SCALE === 0n;
  return isWhole ? durationOf(Number(scaledMs / SCALE)) : { kind: "out-of-range" };
}

function durationOf(milliseconds: number): DurationReading {
  const isValid =
    Number.isInteger(milliseconds) && milliseconds >= 1 && milliseconds <= MAX_DURATION_MS;
  return isValid ? { kind: "duration", milliseconds } : { kind: "out-of-range" };
}

function unread(read: string, problem: string): DurationReading {
  return { kind: "unread", read: read.trimEnd(), problem };
}

function problemOfNumber(digits: string): string {
  if (!digits.includes(",")) return `${show(digits)} is not a number`;
  return `${show(digits)} is ambiguous: the decimal mark is a point, thousands are written "1000" or "1_000"`;
}

function problemOfUnit(unit: string): string {
  if (unit === "M") return '"M" may be minutes or months: write "m" for minutes';
  return UNSUPPORTED_UNITS.get(unit.toLowerCase()) ?? `${show(unit)} is not a unit`;
}

/** Plain digits, or thousands grouped by "_" or by ","; then optional decimals. */
const NUMBER = /^(?:\d+|[1-9]\d{0,2}(?:_\d{3})+|[1-9]\d{0,2}(?:,\d{3})+)(?:\.\d+)?$/;

/** An exact decimal number: digits / 10^decimals. */
export interface DecimalNumber {
  readonly digits: bigint;
  readonly decimals: number;
}

/** Parses "1000", "1_000", "1,000" or "2.5". Returns undefined for anything else, such as "1,5". */
export function readNumber(text: string): DecimalNumber | undefined {
  if (!NUMBER.test(text)) return undefined;
  const point = text.indexOf(".");
  return {
    digits: BigInt(text.replace(/[.,_]/g, "")),
    decimals: point < 0 ? 0 : text.length - point - 1,
  };
}

const FORMATTED_UNITS = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 });

/** Uses the largest unit that divides the period: "1m" for 60 s. The stored ids of limits depend on this format. */
export function formatPeriod(us: number): string {
  const [unit, ms] = FORMATTED_UNITS.find(([, length]) => us % (1_000 * length) === 0)!;
  return `${us / (1_000 * ms)}${unit}`;
}
