// Reads the timestamps in logs, and writes an instant back with the offset from UTC that its log had.

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/** "2026-01-31T12:00:00.5+01:00". The seconds and the offset are optional. */
const ISO = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(?::(\d\d(?:[.,]\d{1,9})?))?\s?(Z|[+-]\d\d:?\d\d)?$/i;
/** The Common Log Format: "31/Jan/2026:12:00:00 +0100". */
const COMMON = /^(\d\d)\/([A-Z][a-z]{2})\/(\d{4}):(\d\d:\d\d):(\d\d(?:\.\d+)?)(?: ([+-]\d{4}))?$/;
const NUMBER = /^\d{1,19}(\.\d+)?$/;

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

/**
 * Returns milliseconds since the epoch, with fractions; undefined if `value` is not a timestamp. A timestamp without an
 * offset is in UTC.
 */
export function parseInstant(value: unknown): number | undefined {
  if (typeof value === "number") return fromNumber(value);
  if (typeof value !== "string") return undefined;
  if (value !== lastParsed.text) lastParsed = { text: value, ms: fromText(value.trim()) };
  return lastParsed.ms;
}

function fromText(text: string): number | undefined {
  if (NUMBER.test(text)) return fromNumber(Number(text));

  const iso = ISO.exec(text);
  if (iso !== null) {
    const [, date, time, seconds = "0", offset = "Z"] = iso;
    return fromMinute(`${date}T${time}${offset}`, seconds.replace(",", "."));
  }

  const common = COMMON.exec(text);
  if (common === null) return undefined;
  const [, day, monthName = "", year, time, seconds = "", offset = "Z"] = common;
  const month = `${MONTHS.indexOf(monthName) + 1}`.padStart(2, "0");
  return fromMinute(`${year}-${month}-${day}T${time}${offset}`, seconds);
}

/** Derives the unit from the size of the number: correct for seconds until 5138, and for smaller units since 1973. */
function fromNumber(value: number): number | undefined {
  if (!Number.isFinite(value) || value < 0 || value >= 1e19) return undefined;
  if (value < 1e11) return value * 1_000;
  if (value < 1e14) return value;
  return value < 1e17 ? value / 1e3 : value / 1e6;
}

/** Adds the seconds itself: a `Date` cuts off microseconds, and rejects a leap second, which is second 60. */
function fromMinute(minute: string, seconds: string): number | undefined {
  const ms = new Date(minute).getTime() + Number(seconds) * 1_000;
  return Number.isNaN(ms) || Number(seconds) >= 61 ? undefined : ms;
}

// Offsets from UTC

/** Returns the offset of a timestamp from UTC, such as "+01:00"; "Z" if it has none. */
export function readOffset(value: unknown): string {
  const [, hours, minutes] = /([+-]\d\d):?(\d\d)$/.exec(String(value)) ?? [];
  return hours === undefined ? "Z" : `${hours}:${minutes}`;
}

/** Formats an instant as in ISO 8601, with an offset from readOffset(). */
export function formatInstant(ms: number, offset: string): string {
  // In a zone that is an hour ahead of UTC, 1970 began an hour before the epoch.
  const offsetMs = -parseInstant(`1970-01-01T00:00${offset}`)!;
  return new Date(ms + offsetMs).toISOString().replace("Z", offset);
}
