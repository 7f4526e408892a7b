// The grammar of durations. A duration is one or more *terms*, each a number with a unit: "1h30m" has the terms "1h"
// and "30m". Nothing here throws; duration.ts turns a failed reading into the error of an option.

import { show } from "./problem.ts";

/** The longest duration: 100 years of 365 days, in milliseconds. Its microseconds are still exact in a double. */
export const MAX_DURATION_MS = 36_500 * 86_400_000;

/** The longest string that is parsed. Error messages show it whole, and even the worst input takes little time. */
export const MAX_TEXT_LENGTH = 80;

const UNIT_MS = mapOfWords([
  [1, "ms msec msecs millisecond milliseconds"],
  [1_000, "s sec secs second seconds"],
  [60_000, "m min mins minute minutes"],
  [3_600_000, "h hr hrs hour hours"],
  [86_400_000, "d day days"],
  [604_800_000, "w wk wks week weeks"],
]);

const NO_FIXED_LENGTH =
  "months and years have no fixed length; the algorithm calendar-window counts by the calendar";
const TOO_SHORT = "1ms is the shortest";

/** Maps each unit that is rejected to the reason, for the error message. */
const UNSUPPORTED_UNITS = mapOfWords([
  [NO_FIXED_LENGTH, "mo mos mon mth mths month months quarter quarters y yr yrs year years"],
  [TOO_SHORT, "us µs μs usec microsecond microseconds ns nsec nanosecond nanoseconds"],
]);

/** The result of parsing: a duration, a length outside the range, or the point at which the text became invalid. */
export type DurationReading =
  | { readonly kind: "duration"; readonly milliseconds: number }
  /** Under 1 ms, over 100 years, or not whole milliseconds. */
  | { readonly kind: "out-of-range" }
  /** `read` is the valid beginning of the text, `problem` the error after it. Both may be empty. */
  | { readonly kind: "unread"; readonly read: string; readonly problem: string };

/** The `problem` of a text that does not even begin like a duration. The examples in the error say enough. */
const NO_DETAIL = "";

/** A whole number with one short unit, such as "10s". */
const USUAL_FORM = /^(\d{1,9})(ms|[smhd])$/;
const ISO_8601 = /^[+-]?p[\dt]/i;
/** Matches one term after the other, and stops at the first text that is none. */
const TERMS = /(?<digits>\d[\d.,_]*)\s*(?<unit>[a-zµμ]*)\s*/giy;

interface Term {
  readonly kind: "term";
  readonly number: DecimalNumber;
  readonly unitMs: number;
}

/** Parses the text of a duration. If it is invalid, the result contains the valid beginning. */
export function tryParseDuration(value: unknown): DurationReading {
  const text = typeof value === "string" ? value.trim() : "";
  if (text === "" || text.length > MAX_TEXT_LENGTH) return failAfter("", NO_DETAIL);

  // For speed, the usual form avoids BigInt. Limits then compile in 0.6 of the time.
  const usual = USUAL_FORM.exec(text);
  if (usual !== null) return durationOf(Number(usual[1]) * UNIT_MS.get(usual[2]!)!);

  if (ISO_8601.test(text)) {
    return failAfter("", 'ISO 8601 is not supported: for "PT1H30M" write "1h30m"');
  }
  return readTerms(text);
}

function readTerms(text: string): DurationReading {
  const terms: Term[] = [];
  let read = "";
  for (const match of text.matchAll(TERMS)) {
    const term = readTerm(match, read, terms.at(-1));
    if (term.kind !== "term") return term;
    terms.push(term);
    read += match[0];
  }

  if (read === text) return addUp(terms);
  return failAfter(read, read === "" ? NO_DETAIL : `not ${show(text.slice(read.length))}`);
}

/**
 * Returns one term, or the failed reading of the whole text if that term is invalid.
 * @param before the valid text before the term.
 */
function readTerm(
  match: RegExpMatchArray,
  before: string,
  previous: Term | undefined,
): Term | DurationReading {
  const { digits = "", unit = "" } = match.groups ?? {};

  // In "1,500s", the comma may be a decimal mark or may group thousands.
  const number = digits.includes(",") ? undefined : readNumber(digits);
  if (number === undefined) return failAfter(before, problemOfNumber(digits));

  if (unit === "") return failAfter(before, previous ? `${show(digits)} has no unit` : NO_DETAIL);
  const unitMs = unit === "M" ? undefined : UNIT_MS.get(unit.toLowerCase());
  if (unitMs === undefined) return failAfter(before + digits, problemOfUnit(unit));

  if (previous !== undefined && unitMs >= previous.unitMs) {
    const problem = "units go from the largest to the smallest, each once";
    return failAfter(before, `then ${show(match[0].trimEnd())}: ${problem}`);
  }
  return { kind: "term", number, unitMs };
}

/**
 * Adds the terms as a fraction of integers, because doubles would miss whole results: 1.1 * 3,600,000 is not quite
 * 3,960,000 in a double. So "1.1h" is calculated as 11 * 3,600,000 / 10.
 */
function addUp(terms: readonly Term[]): DurationReading {
  const decimals = Math.max(...terms.map(({ number }) => number.decimals));
  const denominator = 10n ** BigInt(decimals);

  let numerator = 0n;
  for (const { number, unitMs } of terms) {
    numerator += number.digits * 10n ** BigInt(decimals - number.decimals) * BigInt(unitMs);
  }

  const isWhole = numerator % denominator === 0n;
  return isWhole ? durationOf(Number(numerator / denominator)) : { kind: "out-of-range" };
}

/** Returns the reading of a number of milliseconds. */
export function durationOf(milliseconds: number): DurationReading {
  const isValid =
    Number.isInteger(milliseconds) && milliseconds >= 1 && milliseconds <= MAX_DURATION_MS;
  return isValid ? { kind: "duration", milliseconds } : { kind: "out-of-range" };
}

function failAfter(validText: string, problem: string): DurationReading {
  return { kind: "unread", read: validText.trimEnd(), problem };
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

/** Whether a word is a unit in lower case, such as "ms" or "hours". */
export function isDurationUnit(word: string): boolean {
  return UNIT_MS.has(word);
}

/** Turns rows of a value and its words, with spaces between them, into a map from each word to its value. */
function mapOfWords<T>(rows: readonly (readonly [T, string])[]): ReadonlyMap<string, T> {
  return new Map(rows.flatMap(([value, words]) => words.split(" ").map((word) => [word, value])));
}
