// Reads a time in the forms that APIs use in Retry-After and in the reset of a quota. docs/api-headers.md has the
// sources.

/** Larger numbers are Unix times after 2001. As a wait, they would be more than 31 years. */
const FIRST_UNIX_SECONDS = 1e9;
export const FIRST_UNIX_MS = 1e12;

/** A comma between the values of a repeated header, but not the one after a weekday, as in "Sun," or "Sunday,". */
const SEPARATOR = /(?<!Mon|Tue|Wed|Thu|Fri|Sat|Sun|day),/;

// A date must match one of these first, because Date.parse() accepts almost any string, and reads a date without a
// zone as local time.
/** "Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT" or "Sun Nov  6 08:49:37 1994". */
const HTTP_DATE = /^[A-Z][a-z]+,? [\w -]{5,11} \d\d:\d\d:\d\d (GMT|\d{4})$/;
/** "1994-11-06T08:49:37Z" or "1994-11-06 09:49+01:00". */
const RFC_3339_DATE = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/i;

/** A duration as Go prints it. Unlike a duration in our options, it may be 0 or a fraction of a millisecond. */
const GO_DURATION =
  /^(?=\d)(?:(?<hours>\d+)h)?(?:(?<minutes>\d+)m)?(?:(?<seconds>[\d.]+)s)?(?:(?<ms>[\d.]+)ms)?$/;

/** Further values of a header are ignored, which bounds the work that one response can cause. */
const MAX_VALUES = 32;

/** Returns the values of a header that may be repeated. */
export function splitHeader(text: string | null): string[] {
  return text === null ? [] : text.split(SEPARATOR, MAX_VALUES).map((value) => value.trim());
}

/** Reads "60" or "0.5". Returns NaN for anything else, also for a negative number. */
export function readDecimal(text: string): number {
  return /^\d+(\.\d+)?$/.test(text) ? Number(text) : Number.NaN;
}

/** Rounds a wait up to whole milliseconds. A time in the past becomes 0, and NaN stays NaN. */
export function roundWait(ms: number): number {
  // Subtract a microsecond against rounding errors: 1_000 * 2.007 is a little above 2,007, and must not become 2,008.
  return Math.max(Math.ceil(ms - 1e-3), 0);
}

/**
 * Returns the milliseconds until a time, without an upper bound; NaN if the text is invalid.
 * @param text seconds, a Unix time in seconds or milliseconds, a date of HTTP or RFC 3339, or a duration like "6m0s".
 * @param nowMs the wall-clock time.
 */
export function readHeaderTime(text: string, nowMs: number): number {
  return roundWait(millisecondsUntil(text, nowMs));
}

function millisecondsUntil(text: string, nowMs: number): number {
  const number = readDecimal(text);
  if (!Number.isNaN(number)) {
    if (number >= FIRST_UNIX_MS) return number - nowMs;
    if (number >= FIRST_UNIX_SECONDS) return 1_000 * number - nowMs;
    return 1_000 * number;
  }

  if (HTTP_DATE.test(text)) return parseHttpDate(text) - nowMs;
  if (RFC_3339_DATE.test(text)) return Date.parse(text) - nowMs;
  return parseGoDuration(text);
}

function parseHttpDate(text: string): number {
  // The oldest form has no zone, and means GMT.
  return Date.parse(text.endsWith("GMT") ? text : `${text} GMT`);
}

/** Returns milliseconds; NaN if the text is no such duration. */
function parseGoDuration(text: string): number {
  const groups = GO_DURATION.exec(text)?.groups;
  if (groups === undefined) return Number.NaN;

  const { hours = 0, minutes = 0, seconds = 0, ms = 0 } = groups;
  return 1_000 * (3_600 * Number(hours) + 60 * Number(minutes) + Number(seconds)) + Number(ms);
}
