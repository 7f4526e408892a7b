// Parses options that are a point in time, such as the end of an override.

import { optionError } from "./options.ts";
import type { FieldName } from "./problem.ts";

/** The end of the year 9999. Up to then, microseconds are exact to the millisecond. */
const MAX_INSTANT_MS = 253_402_300_799_999;
/** As seconds since the epoch, this is in 2001. */
const MIN_UNIX_SECONDS = 1e9;

/** A time of RFC 3339 with its offset; the seconds are optional. It captures the date. */
const INSTANT =
  /^([1-9]\d{3}-\d\d-\d\d)T(?:[01]\d|2[0-3]):\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:\d\d)$/;

/**
 * Parses "2027-01-31T12:00:00Z", or milliseconds since the epoch.
 * @returns microseconds since the epoch; Infinity if the value is left out.
 */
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

/** Tokens and payment providers count in seconds. Taken as milliseconds, their times would lie in the 1970s. */
export function rejectUnixSeconds(field: FieldName, value: unknown): void {
  if (typeof value === "number" && value >= MIN_UNIX_SECONDS && value <= MAX_INSTANT_MS / 1_000) {
    throw optionError(field, "in milliseconds", value, "multiply seconds by 1,000");
  }
}

/** Returns milliseconds since the epoch; NaN if the text is invalid. */
function parseInstant(text: string): number {
  const date = INSTANT.exec(text)?.[1];
  if (date === undefined) return Number.NaN;

  // A Date turns the 30th of February into a day of March, so test that it gives the same date back.
  const isRealDate = new Date(date).toJSON()?.startsWith(date);
  return isRealDate ? new Date(text).getTime() : Number.NaN;
}
