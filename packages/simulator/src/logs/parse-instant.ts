// Parses the timestamps in logs.

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const ISO =
  /^(\d{4})-(\d\d)-(\d\d)[T ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s?(Z|[+-]\d\d:?\d\d)?$/i;
const COMMON = /^(\d\d)\/([A-Z][a-z]{2})\/(\d{4}):(\d\d):(\d\d):(\d\d) ([+-]\d{4})$/;
const NUMBER = /^\d{1,19}(\.\d+)?$/;

/** The formats that `parseInstant` accepts, for error messages. */
export const INSTANTS =
  'such as "2026-01-31T12:00:00.5Z", "31/Jan/2026:12:00:00 +0000", or seconds, milliseconds, microseconds or ' +
  "nanoseconds since 1970";

/**
 * Returns milliseconds since the epoch, with fractions; undefined if `value` is not a timestamp. A timestamp without an
 * offset is in UTC.
 */
export function parseInstant(value: unknown): number | undefined {
  if (typeof value === "number") return fromNumber(value);
  if (typeof value !== "string") return undefined;
  const text = value.trim();
  if (NUMBER.test(text)) return fromNumber(Number(text));
  const iso = ISO.exec(text);
  if (iso !== null) {
    const [, year, month, day, hour, minute, second = "0", fraction = "0", offset = "Z"] = iso;
    const time = [hour, minute, second].map(Number);
    const ms = Number(`0.${fraction}`) * 1_000;
    return fromParts([Number(year), Number(month), Number(day)], time, offset, ms);
  }
  const common = COMMON.exec(text);
  if (common === null) return undefined;
  const [, day, month, year, hour, minute, second, offset] = common;
  const date = [Number(year), MONTHS.indexOf(month!) + 1, Number(day)];
  return fromParts(date, [hour, minute, second].map(Number), offset!, 0);
}

/** Derives the unit from the size of the number: correct for seconds until 5138, and for smaller units since 1973. */
function fromNumber(value: number): number | undefined {
  if (!Number.isFinite(value) || value < 0) return undefined;
  if (value < 1e11) return value * 1_000;
  if (value < 1e14) return value;
  return value < 1e17 ? value / 1e3 : value / 1e6;
}

function fromParts(
  [year, month, day]: readonly number[],
  [hour, minute, second]: readonly number[],
  offset: string,
  ms: number,
): number | undefined {
  const isRight =
    month! >= 1 && month! <= 12 && day! >= 1 && day! <= 31 && hour! <= 23 && minute! <= 59;
  // A leap second is written as second 60.
  if (!isRight || second! > 60) return undefined;
  const [, sign, hours, minutes] = /^([+-])(\d\d):?(\d\d)$/.exec(offset) ?? [];
  const aheadMinutes =
    sign === undefined ? 0 : Number(`${sign}1`) * (60 * Number(hours) + Number(minutes));
  return Date.UTC(year!, month! - 1, day, hour, minute! - aheadMinutes, second) + ms;
}
