// Reads the time of a pause in all forms that another API may state it in (RFC 9110, section 10.2.3).

import { MAX_DURATION_MS, readDuration } from "./duration.ts";

/**
 * Returns whole milliseconds, from 0 to 100 years; NaN if the value is invalid.
 * @param value milliseconds, a duration such as "4s", or the text of a Retry-After: seconds or a date.
 * @param nowMs the wall-clock time.
 */
export function readRetryAfter(value: unknown, nowMs: number): number {
  const ms = millisecondsOf(value, nowMs);
  // 1_000 * 2.007 is a little above 2,007.
  return Math.min(Math.max(Math.ceil(ms - 1e-6), 0), MAX_DURATION_MS);
}

function millisecondsOf(value: unknown, nowMs: number): number {
  if (typeof value !== "string") return typeof value === "number" ? value : Number.NaN;
  if (/^\d+(\.\d+)?$/.test(value)) return 1_000 * Number(value);
  // Date.parse() accepts almost any string. HTTP's oldest form of a date has no zone, and means GMT.
  if (/^[A-Z][a-z]+,? .* \d\d:\d\d:\d\d (GMT|\d{4})$/.test(value))
    return Date.parse(value.replace(/\d$/, "$& GMT")) - nowMs;
  const reading = readDuration(value);
  return reading.kind === "duration" ? reading.milliseconds : Number.NaN;
}
