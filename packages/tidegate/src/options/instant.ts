import { optionError } from "./options.ts";
import type { FieldName } from "./problem.ts";

const INSTANT =
  /^([1-9]\d{3}-\d\d-\d\d)T(?:[01]\d|2[0-3]):\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/;

/** Parses a time, in microseconds since the epoch; Infinity if it is left out. */
export function readInstant(field: FieldName, value: unknown): number {
  if (value === undefined) return Number.POSITIVE_INFINITY;
  rejectUnixSeconds(field, value);
  const milliseconds = typeof value === "string" ? parseInstant(value.trim().toUpperCase()) : value;
  if (typeof milliseconds === "number" && milliseconds >= 0 && milliseconds <= MAX_INSTANT_MS) {
    return Math.round(milliseconds * 1_000);
  }
  const expected =
    'a time with its offset, such as "2027-01-31T12:00:00Z", or milliseconds since the epoch';
  throw optionError(field, expected, value);
}

/** Tokens and payment providers count in seconds. As milliseconds, their times would lie in the 1970s. */
export function rejectUnixSeconds(field: FieldName, value: unknown): void {
  if (typeof value === "number" && value >= 1e9 && value <= MAX_INSTANT_MS / 1_000)
    throw optionError(field, "in milliseconds", value, "multiply seconds by 1,000");
}

/** The end of the year 9999. Up to then, microseconds are exact to the millisecond. */
const MAX_INSTANT_MS = 253_402_300_799_999;

/** Parses an RFC 3339 time, in milliseconds since the epoch; NaN if it is invalid. */
function parseInstant(text: string): number {
  const date = INSTANT.exec(text)?.[1];
  // A Date turns the 30th of February into a day of March.
  return date && new Date(date).toJSON()?.startsWith(date) ? new Date(text).getTime() : Number.NaN;
}
