// Reads the duration that `limiter.block()` is given. It can come from two sources:
// - The application has chosen a length, such as "30d". That applies in full.
// - It passes on a header of another API, such as a Retry-After with seconds or a date. That is cut to one day, because
//   one wrong header would otherwise stop all workers for years.

import { MAX_DURATION_MS, tryParseDuration } from "../options/duration-text.ts";
import { FIRST_UNIX_MS, readHeaderTime, roundWait, splitHeader } from "../options/header-time.ts";
import { show } from "../options/problem.ts";
import { rejectBareNumber, requestError } from "./request.ts";

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
const MAX_HEADER_BLOCK_MS = DAY_MS;

/** Headers write a long duration as "720h0m0s". People write "720h" or "30d". */
const HEADER_DURATION = /^\d+h\d+m[\d.]+s$/;

/** A wait that the application has computed. It may have a fraction, or be negative because its end has just passed. */
const COMPUTED_WAIT = /^-?\d+(\.\d+)?ms$/;

/** "1,5" may be two values of a repeated header, or one number. */
const AMBIGUOUS_COMMA = /\d,\d/;

/** Returns whole milliseconds, from 0 to 100 years. Calls `warn` if it shortens the time of a header to a day. */
export function readBlockMs(
  duration: unknown,
  clockUs: { now(): number },
  warn: (warning: ReturnType<typeof shortenedWarning>) => void,
): number {
  rejectBareNumber("duration", duration);

  const nowMs = clockUs.now() / 1_000;
  const { source, ms } = readBlock(duration, nowMs);
  if (source === "application" || ms <= MAX_HEADER_BLOCK_MS) return ms;

  warn(shortenedWarning(duration));
  return MAX_HEADER_BLOCK_MS;
}

interface BlockLength {
  readonly source: "application" | "header";
  readonly ms: number;
}

function readBlock(duration: unknown, nowMs: number): BlockLength {
  const lengthMs = readLengthMs(duration);
  if (lengthMs === undefined) return { source: "header", ms: readHeaderMs(duration, nowMs) };
  if (isUnixTime(lengthMs, nowMs)) return { source: "header", ms: roundWait(lengthMs - nowMs) };
  return { source: "application", ms: lengthMs };
}

/** Reads a length such as "30d". Returns undefined for anything else. */
function readLengthMs(duration: unknown): number | undefined {
  if (typeof duration !== "string" || HEADER_DURATION.test(duration)) return undefined;
  if (COMPUTED_WAIT.test(duration)) return roundWait(Number.parseFloat(duration));

  const reading = tryParseDuration(duration);
  return reading.kind === "duration" ? reading.milliseconds : undefined;
}

/**
 * Some headers hold a Unix time. Code that mistakes that for a wait passes the whole time since 1970 as a length. So a
 * length is read as an instant if that is within a year from now, or if it is longer than any valid duration.
 */
function isUnixTime(lengthMs: number, nowMs: number): boolean {
  const isNearNow = lengthMs >= FIRST_UNIX_MS && Math.abs(lengthMs - nowMs) < YEAR_MS;
  return isNearNow || lengthMs > MAX_DURATION_MS;
}

/**
 * Returns the wait in a header, or the longest if the header was repeated.
 * @throws TidegateError INVALID_REQUEST if it cannot be read.
 */
function readHeaderMs(text: unknown, nowMs: number): number {
  if (typeof text === "string" && !AMBIGUOUS_COMMA.test(text)) {
    // A value that cannot be read is NaN, and so is the maximum then.
    const waitMs = splitHeader(text).reduce(
      (max, value) => Math.max(max, readHeaderTime(value, nowMs)),
      0,
    );
    if (!Number.isNaN(waitMs)) return waitMs;
  }
  throw requestError("duration", 'a duration such as "4s", or the text of a Retry-After', text);
}

function shortenedWarning(duration: unknown) {
  const message =
    `block() was given ${show(duration)}, which looks like a time from a header and is more than a day away. The ` +
    "key is blocked for one day; unblock() lifts the block sooner. For a longer block, pass a duration such as " +
    '"30d".';
  return { code: "TIDEGATE_BLOCK_SHORTENED", message } as const;
}
