// Schemas of single values. Most use a check of the library, so that files accept the same values as code does.

import {
  adviseOnDuration,
  type DurationBounds,
  HAS_PLACEHOLDER,
  hasPlaceholder,
  optionError,
  parseBoundedDuration,
  parseDuration,
  validateNumber,
  validateWord,
} from "tidegate/internal/options";
import * as v from "valibot";
import {
  adviseOnThousands,
  IS_ROUNDED,
  isRoundedNumber,
  readGroupedNumber,
} from "./number-text.ts";
import { attempt, parsePart, type Schema, withRun } from "./parse.ts";

/** Returns the valid value, or throws a TidegateError with a `problem`. */
export type Check<T> = (field: string, value: unknown) => T;

/** Keywords of JSON Schema that describe a check, such as `{ type: "string", minLength: 1 }`. */
export type Keywords = ReadingKeywords & Readonly<Record<string, unknown>>;

/** These two also decide how a value is read before its check. */
interface ReadingKeywords {
  /** With "integer" or "number", digits may be grouped: 1_000. */
  readonly type?: string | readonly string[];
  /** Our own keyword. If true, an unquoted number or boolean is read as its spelling: 0123 is "0123". */
  readonly asWritten?: boolean;
}

/**
 * A number or a boolean of a YAML file, with its spelling. As a key or a name, 0123 must not become "123". A duration
 * such as 3.600s is marked too, because only files reject it: requests and saved changes may have it.
 */
export class Unquoted {
  readonly value: unknown;
  readonly source: string;

  constructor(value: unknown, source: string) {
    this.value = value;
    this.source = source;
  }
}

const parsedValueOf = (input: unknown) => (input instanceof Unquoted ? input.value : input);
export const spellingOf = (input: unknown) => (input instanceof Unquoted ? input.source : input);

/** Names a value without showing its content, such as "a map". */
export function describeKind(input: unknown): string {
  if (input instanceof Unquoted) return String(input.value);
  if (input === null || input === undefined) return "nothing";
  if (typeof input === "object") return Array.isArray(input) ? "a list" : "a map";
  return typeof input === "string" ? "a string" : String(input);
}

/** Makes a schema of a check. Numbers may have grouped digits, such as 1_000, which YAML 1.2 reads as a string. */
export function checked<T>(check: Check<T>, keywords: Keywords): Schema<T> {
  return withRun(v.pipe(v.unknown(), v.metadata(keywords)), (input, report) => {
    const misspelling = findMisspelling(input, keywords);
    if (misspelling !== undefined) {
      report({ path: [], ...misspelling });
      return undefined;
    }

    const value = readScalar(input, keywords);
    return attempt(
      () => check("value", value),
      (problem) => {
        // The library would show the content of a map or a list, which may be long or secret.
        const shown =
          typeof value === "object" ? { ...problem, got: describeKind(value) } : problem;
        const isQuotedNumber =
          keywords.type === "integer" && typeof value === "string" && /^\d+$/.test(value);
        const advice = isQuotedNumber ? { remedy: "remove the quotes" } : {};
        report({ ...shown, ...advice, path: [] });
      },
    );
  });
}

/** Finds a number that would silently stand for another one: YAML reads 10.000 as ten. */
function findMisspelling(input: unknown, keywords: ReadingKeywords) {
  const spelling = spellingOf(input);
  if (typeof spelling !== "string") return undefined;

  if (keywords.asWritten) {
    const isRounded = input instanceof Unquoted && isRoundedNumber(spelling);
    const wrong = `${spelling} ${IS_ROUNDED}; if it is the real value, put it in quotes`;
    return isRounded ? { wrong } : undefined;
  }
  if (input instanceof Unquoted && hasType(keywords, "string")) {
    const remedy = adviseOnDuration(spelling);
    if (remedy !== undefined) return { expected: "unambiguous", got: spelling, remedy };
  }
  const remedy = hasType(keywords, "integer") ? adviseOnThousands(spelling) : undefined;
  return remedy === undefined ? undefined : { expected: "a whole number", got: spelling, remedy };
}

/** Turns the spelling in a YAML file into the value that code would pass. */
function readScalar(input: unknown, keywords: ReadingKeywords): unknown {
  if (input instanceof Unquoted) return keywords.asWritten ? input.source : input.value;

  const expectsNumber = keywords.type === "integer" || keywords.type === "number";
  return expectsNumber && typeof input === "string" ? (readGroupedNumber(input) ?? input) : input;
}

function hasType({ type }: ReadingKeywords, name: string): boolean {
  return type === name || (Array.isArray(type) && type.includes(name));
}

/** Like `checked`, for a string that needs no quotes in YAML, even if it looks like a number. */
export function checkedText<T>(check: Check<T>, keywords: Keywords = {}): Schema<T> {
  return checked(check, { type: "string", asWritten: true, ...keywords });
}

/** A string. A `pattern` must have no flags, because JSON Schema has none. */
export function text(expected = "a string", pattern?: RegExp, keywords?: Keywords): Schema<string> {
  const check = (field: string, value: unknown) => {
    if (typeof value === "string" && (pattern === undefined || pattern.test(value))) return value;
    throw optionError(field, expected, value);
  };
  return checkedText(check, { pattern: pattern?.source, ...keywords });
}

/** One of `words`. */
export function word<const T extends string>(words: readonly T[]): Schema<T> {
  const check = (field: string, value: unknown) => validateWord(field, value, words);
  return checked(check, { type: "string", enum: words });
}

/** True or false. */
export const flag: Schema<boolean> = checked(
  (field, value) => {
    if (typeof value === "boolean") return value;
    throw optionError(field, "true or false", value);
  },
  { type: "boolean" },
);

/** A whole number in a range, inclusive. */
export function whole(min: number, max: number): Schema<number> {
  const check: Check<number> = (field, value) =>
    validateNumber(field, value, { min, max, whole: true });
  return checked(check, { type: "integer", minimum: min, maximum: max });
}

/** A number in a range, inclusive. */
export function decimal(min: number, max: number): Schema<number> {
  const check: Check<number> = (field, value) => validateNumber(field, value, { min, max });
  return checked(check, { type: "number", minimum: min, maximum: max });
}

/** Makes a schema of the check of a duration. A number is a problem: it could mean seconds or milliseconds. */
export function withUnit<T>(check: Check<T>, keywords?: Keywords): Schema<T> {
  const expected = 'a duration with its unit, such as "500ms", "10s", "1m", "2h" or "1d"';
  const schema = checked(check, { type: "string", pattern: "\\d.*[A-Za-z]", ...keywords });
  return withRun(schema, (input, report) => {
    const value = parsePart(schema, input, report);
    // Zero is the same in every unit.
    const isZero = parsedValueOf(input) === 0;
    const lacksUnit = value !== undefined && typeof input !== "string" && !isZero;
    if (lacksUnit) report({ path: [], expected, got: describeKind(input), isValidInCode: true });
    return value;
  });
}

/** A duration with its unit, such as "10s", in milliseconds. */
export function duration(bounds?: DurationBounds): Schema<number> {
  return withUnit(
    bounds ? (field, value) => parseBoundedDuration(field, value, bounds) : parseDuration,
  );
}

// JSON Schema gets this pattern too, so its groups have no names: a number, and a unit.
const SIZE = /^(\d{1,9}) ?(B|KiB|MiB)?$/;
const SIZE_UNITS: Readonly<Record<string, number>> = { B: 1, KiB: 1_024, MiB: 1_048_576 };

/** A size such as "256KiB", in bytes. `range` has the bounds in words: "from 1KiB to 4MiB". */
export function size(min: number, max: number, range: string): Schema<number> {
  const check = (field: string, value: unknown) => {
    const bytes = parseSize(value);
    if (bytes !== undefined && bytes >= min && bytes <= max) return bytes;
    throw optionError(field, `a size ${range}`, value);
  };
  return checked(check, { type: ["string", "integer"], pattern: SIZE.source });
}

function parseSize(value: unknown): number | undefined {
  const match = typeof value === "object" ? null : SIZE.exec(String(value));
  if (match === null) return undefined;

  const [, count, unit = "B"] = match;
  return Number(count) * SIZE_UNITS[unit]!;
}

/** Marks a string as secret: its problems show only its length. `remedy` is for a placeholder in its place. */
export function secret<T>(schema: Schema<T>, remedy = "write the value itself"): Schema<T> {
  return withRun(schema, (input, report) => {
    if (hasPlaceholder(input)) {
      report({ path: [], wrong: HAS_PLACEHOLDER, remedy });
      return undefined;
    }

    const written = spellingOf(input);
    const got = typeof written === "string" ? `${written.length} characters` : describeKind(input);
    return parsePart(schema, input, (problem) => report({ ...problem, got }));
  });
}
