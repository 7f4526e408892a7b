// Reads the duration of `block`. A length that the application chose applies in full. A time from the header of another
// API has a bound, because one wrong header would otherwise stop all workers for years.

import { MAX_DURATION_MS, readDuration } from "../options/duration.ts";
import { FIRST_UNIX_MS, readHeaderTime, roundWait, splitHeader } from "../options/header-time.ts";
import { show } from "../options/problem.ts";
import { rejectBareNumber, requestError } from "./request.ts";

const DAY_MS = 86_400_000;

/** Headers write a long duration as "720h0m0s". People write "720h" or "30d". */
const HEADER_DURATION = /^\d+h\d+m[\d.]+s$/;

/** Returns whole milliseconds, from 0 to 100 years. Calls `warn` if it shortens the time of a header to a day. */
export function readBlockMs(
  duration: unknown,
  clock: { now(): number },
  warn: (warning: ReturnType<typeof shortened>) => void,
): number {
  rejectBareNumber("duration", duration);

  const nowMs = clock.now() / 1_000;
  const lengthMs = readLength(duration);
  // Code that takes a Unix time for a wait arrives at the time since 1970.
  const isUnixTime = lengthMs >= FIRST_UNIX_MS && Math.abs(lengthMs - nowMs) < 365 * DAY_MS;
  if (lengthMs <= MAX_DURATION_MS && !isUnixTime) return lengthMs;
  const ms = Number.isNaN(lengthMs) ? readHeader(duration, nowMs) : roundWait(lengthMs - nowMs);
  if (Number.isNaN(ms))
    throw requestError(
      "duration",
      'a duration such as "4s", or the text of a Retry-After',
      duration,
    );
  if (ms > DAY_MS) warn(shortened(duration));
  return Math.min(ms, DAY_MS);
}

/** Reads a duration such as "30d". Returns NaN for anything else. */
function readLength(duration: unknown): number {
  if (typeof duration !== "string" || HEADER_DURATION.test(duration)) return Number.NaN;
  // A computed wait may have a fraction, or be negative because its end has just passed.
  if (/^-?\d+(\.\d+)?ms$/.test(duration)) return roundWait(Number.parseFloat(duration));
  const reading = readDuration(duration);
  return reading.kind === "duration" ? reading.milliseconds : Number.NaN;
}

/** Returns the longest wait in a header that may be repeated, or NaN. */
function readHeader(text: unknown, nowMs: number): number {
  // "1,5" and "1,000" may be one number.
  if (typeof text !== "string" || /\d,\d/.test(text)) return Number.NaN;
  return splitHeader(text).reduce((max, value) => Math.max(max, readHeaderTime(value, nowMs)), 0);
}

function shortened(duration: unknown) {
  const message =
    `block() was given ${show(duration)}, which looks like a time from a header and is more than a day away. The ` +
    "key is blocked for one day; unblock() lifts the block sooner. For a longer block, pass a duration such as " +
    '"30d".';
  return { code: "TIDEGATE_BLOCK_SHORTENED", message } as const;
}
