// Reads the timestamps in logs, and writes an instant back with the offset from UTC that its log had.

import { readTimeText } from "tidegate-schema";

/** A decimal comma is only clear after the many digits of a date: "1,500" may be a thousand and five hundred. */
const NUMBER = /^(\d{1,19}(\.\d+)?|\d{10,19},\d+)$/;

/**
 * A log may count from the start of its recording, and a time of 12.5 then parses as a moment in 1970. Callers use this
 * bound to tell such times from dates.
 */
export const MIN_DATE_MS = Date.UTC(1990, 0);

/** The formats that `parseInstant` accepts, for error messages. */
export const INSTANTS =
  'such as "2026-01-31T12:00:00.5Z", "31/Jan/2026:12:00:00 +0000", or seconds, milliseconds, microseconds or ' +
  "nanoseconds since 1970";

/** Neighbouring lines of a busy log mostly have the same timestamp, so the last result is cached. */
let lastParsed: { text?: string; ms?: number | undefined } = {};
/** The same for the minute, in logs with fractions of seconds. */
let lastMinute = { minute: "", offset: "", ms: Number.NaN };

/**
 * Returns milliseconds since the epoch, with fractions; undefined if `value` is not a timestamp. A timestamp without an
 * offset is in UTC.
 */
export function parseInstant(value: unknown): number | undefined {
  if (typeof value === "number")
    return mayBeDigitsOfDate(value) ? fromText(String(value)) : fromNumber(value);
  if (typeof value !== "string") return undefined;
  if (value !== lastParsed.text) lastParsed = { text: value, ms: fromText(value.trim()) };
  return lastParsed.ms;
}

/** 20260131120000, as milliseconds, would be in the year 2612. */
function mayBeDigitsOfDate(value: number): boolean {
  return value >= 19e12 && value < 21e12;
}

function fromText(text: string): number | undefined {
  const time = readTimeText(text);
  if (time !== undefined) return fromMinute(time.minute, time.offset ?? "Z", Number(time.seconds));
  return NUMBER.test(text) ? fromNumber(Number(text.replace(",", "."))) : undefined;
}

/** Derives the unit from the size of the number: correct for seconds until 5138, and for smaller units since 1973. */
function fromNumber(value: number): number | undefined {
  if (!Number.isFinite(value) || value < 0 || value >= 1e19) return undefined;
  if (value < 1e11) return value * 1_000;
  if (value < 1e14) return value;
  return value < 1e17 ? value / 1e3 : value / 1e6;
}

/** Adds the seconds itself: a `Date` cuts off microseconds, and rejects a leap second, which is second 60. */
function fromMinute(minute: string, offset: string, seconds: number): number | undefined {
  if (minute !== lastMinute.minute || offset !== lastMinute.offset) {
    lastMinute = { minute, offset, ms: new Date(minute + offset).getTime() };
  }
  return Number.isNaN(lastMinute.ms) || seconds >= 61 ? undefined : lastMinute.ms + seconds * 1_000;
}

// Offsets from UTC

/** Returns the offset of a timestamp from UTC, such as "+01:00"; "Z" if it has none. */
export function readOffset(value: unknown): string {
  return readTimeText(String(value).trim())?.offset ?? "Z";
}

/** Formats an instant as in ISO 8601, with an offset from readOffset(). */
export function formatInstant(ms: number, offset: string): string {
  // In a zone that is an hour ahead of UTC, 1970 began an hour before the epoch.
  const offsetMs = -parseInstant(`1970-01-01T00:00${offset}`)!;
  return new Date(ms + offsetMs).toISOString().replace("Z", offset);
}
