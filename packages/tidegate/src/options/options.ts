// Checks of options, for the library, configuration files, scenarios and HTTP bodies. A check takes the name or path of
// an option and its value. It returns the value, or throws an error with the path, the expected and the given value.

import type { FieldPath, FieldProblem, TidegateError } from "../errors.ts";
import { describeProblem, type FieldName, invalid, pathOf, show } from "./problem.ts";
import { nearest } from "./spelling.ts";

/**
 * The largest capacity, limit or cost, in units. Larger numbers do not fit into an HTTP header field. Four times this
 * number, the most that is ever counted for a limit, is still exact in a double.
 */
export const MAX_UNITS = 999_999_999_999_999;

/**
 * Creates the error for an invalid option: "capacity must be a positive integer, got -1". A remark, such as the part of
 * the value that was understood, follows in parentheses.
 */
export function optionError(
  field: FieldName,
  expected: string,
  value: unknown,
  remark?: string,
): TidegateError {
  return invalid({ path: pathOf(field), expected, got: show(value), remark });
}

/** The remedy for a value such as a rate of 0. In some limiters that means "no requests", and in others "no limit". */
export const NONE_OR_UNLIMITED =
  "to deny all requests, use a window with limit: 0; to allow all, an override with unlimited: true";

/**
 * Returns `value` if it is an integer from 1 to `max`; otherwise throws INVALID_OPTION naming `field`.
 * @param reason explains the maximum in the message.
 */
export function positiveInteger(
  field: FieldName,
  value: unknown,
  max: number,
  reason?: string,
): number {
  if (typeof value !== "number" || !Number.isInteger(value) || value < 1) {
    throw optionError(field, "a positive integer", value);
  }
  if (value > max) throw optionError(field, `at most ${max}`, value, reason);
  return value;
}

/** Allowed range of a number, inclusive. `whole` allows integers only. */
export interface NumberBounds {
  readonly min: number;
  readonly max: number;
  readonly whole?: boolean;
}

/** Returns `value` if it is a number in the range. */
export function validateNumber(field: FieldName, value: unknown, bounds: NumberBounds): number {
  const { min, max, whole = false } = bounds;
  const isInRange = typeof value === "number" && value >= min && value <= max;
  if (isInRange && (!whole || Number.isInteger(value))) return value;

  const expected = `${whole ? "a whole number" : "a number"} from ${min} to ${max}`;
  throw optionError(field, expected, value);
}

/** Returns `value` if it is one of `words`. If it looks like a misspelt one, the error suggests that. */
export function validateWord<T extends string>(
  field: FieldName,
  value: unknown,
  words: readonly T[],
): T {
  const known = words.find((word) => word === value);
  if (known !== undefined) return known;

  const remedy = didYouMean(value, words);
  throw invalid({ path: pathOf(field), expected: joinWords(words), got: show(value), remedy });
}

/** Returns a flag; false if it is left out. */
export function validateFlag(field: FieldName, value: unknown): boolean {
  if (value === undefined) return false;
  if (typeof value === "boolean") return value;
  throw optionError(field, "true or false", value);
}

/** Like `requireFunction`, for an option that may be left out. */
export function validateFunction(field: FieldName, value: unknown): void {
  if (value !== undefined) requireFunction(field, value);
}

/** @throws TidegateError INVALID_OPTION unless the value is a function. */
export function requireFunction(field: FieldName, value: unknown): void {
  if (typeof value !== "function") throw optionError(field, "a function", value);
}

/** A value, or a function of the request that returns it, also in a promise. */
export type ByRequest<Value, Arguments extends unknown[]> =
  Value | ((...of: Arguments) => Value | Promise<Value>);

/** Names of policies and limits. They appear in Redis keys, metric labels and HTTP headers. */
export const NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const NAME_EXPECTED = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';

/** Returns `value` if it is a valid name for a policy or limit; otherwise throws INVALID_OPTION. */
export function validateName(field: FieldName, value: unknown): string {
  if (typeof value === "string" && NAME_PATTERN.test(value)) return value;
  throw optionError(field, NAME_EXPECTED, value);
}

/** Like validateName(), for the name of a policy. That is a key of `policies`, not a value, so the message differs. */
export function validatePolicyName(name: string): void {
  if (typeof name === "string" && NAME_PATTERN.test(name)) return;
  const sentence = `the name of a policy must be ${NAME_EXPECTED}`;
  throw invalid({ path: ["policies", String(name)], sentence, got: show(name) });
}

/** Joins words as in a sentence: "a, b or c". */
export function joinWords(words: readonly string[]): string {
  return words.length < 2 ? words.join() : `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`;
}

/** Throws unless the value is an object with this method. A "port" is such an object, as a clock or a limiter. */
export function validatePort(field: FieldName, value: unknown, method: string): void {
  if (isRecord(value) && typeof value[method] === "function") return;
  throw optionError(field, `an object with ${method}()`, value);
}

/** Whether a value is an object, and neither null nor an array. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Throws if `options` is not a plain object or has an unknown key. The message then suggests the nearest valid one.
 * @param where the path of the options, or the name of the function that takes them.
 */
export function validateOptions(
  where: FieldName,
  options: unknown,
  names: readonly string[],
): void {
  if (!isRecord(options)) {
    throw optionError(where, `an object with ${withoutInternal(names).join(", ")}`, options);
  }

  const unknown = Object.keys(options).find((name) => !names.includes(name));
  if (unknown === undefined) return;

  const publicNames = withoutInternal(names);
  const isFunctionName = typeof where === "string";
  if (isFunctionName) throw invalid({ ...unknownKey([unknown], publicNames), owner: where });
  throw invalid(unknownKey([...where, unknown], publicNames));
}

function withoutInternal(names: readonly string[]): string[] {
  return names.filter((name) => name !== "internal");
}

/** Returns the problem of a path whose last name is unknown, to be passed to invalid(). */
export function unknownKey(
  path: FieldPath,
  known: readonly string[],
  kind = "option",
): FieldProblem {
  return { path, unknown: kind, remedy: suggestName(String(path.at(-1)), known) };
}

/**
 * Like unknownKey(), but returns only the message: 'unknown policy "ap"; did you mean "api"?'.
 * @param where the object that has no such name; "" to leave it out.
 */
export function unknownName(
  kind: string,
  name: string,
  where: string,
  known: readonly string[],
): string {
  return describeProblem({ ...unknownKey([name], known, kind), owner: where });
}

/** Suggests the nearest valid name or, if none is near, lists them all. */
function suggestName(name: string, known: readonly string[]): string {
  const meant = nearest(name, known);
  if (meant !== undefined) return `did you mean ${show(meant)}?`;
  return `expected ${known.length > 1 ? "one of " : ""}${known.join(", ")}`;
}

/** Returns the remedy "did you mean …?" if the value looks like a misspelt candidate. */
export function didYouMean(value: unknown, candidates: readonly string[]): string | undefined {
  const meant = typeof value === "string" ? nearest(value, candidates) : undefined;
  return meant && `did you mean ${meant}?`;
}
