// Computes when the days, weeks, months and years of a time zone begin and end. The time is an argument. The zones come
// from the platform's Intl, which is called only when a window changes.

/** A window of the local calendar. */
export type CalendarPeriod = "day" | "week" | "month" | "year";

/** All periods, shortest first. */
export const CALENDAR_PERIODS: readonly CalendarPeriod[] = ["day", "week", "month", "year"];

export const WEEKDAYS: readonly string[] =
  "monday tuesday wednesday thursday friday saturday sunday".split(" ");

/** The first day of the windows: a weekday, a day of the month, or month and day of a year, such as "04-06". */
export type CalendarStart = string | number;

/** The first days if none is set. */
export const USUAL_STARTS: Readonly<Record<CalendarPeriod, CalendarStart | undefined>> = {
  day: undefined,
  week: "monday",
  month: 1,
  year: "01-01",
};

/** The IANA names with three letters. Intl accepts others, but they mislead: its BST is the time of Bangladesh. */
const THREE_LETTERS = /^(cet|eet|est|gmt|hst|met|mst|prc|roc|rok|uct|utc|wet)$/i;

const FIXED_OFFSET = /^(?:utc|gmt)([+-])(\d\d?)(?::([0-5]\d))?$/i;
const MAX_OFFSET_SECONDS = 14 * 3_600;

/** Returns by how many seconds "UTC+05:30" or "GMT-3" is ahead of UTC; undefined for any other string. */
function fixedOffset(timeZone: string): number | undefined {
  const match = FIXED_OFFSET.exec(timeZone);
  if (match === null) return undefined;
  const seconds = Number(match[2]) * 3_600 + Number(match[3] ?? 0) * 60;
  return match[1] === "-" ? -seconds : seconds;
}

/**
 * Whether `value` is an IANA time zone that the platform supports ("Europe/Berlin", "UTC", in upper or lower case), or
 * a fixed offset such as "UTC+05:30". Bare offsets ("+02:00") and abbreviations ("PST") are rejected. Store the name as
 * it was given. Intl resolves it differently on different versions of the platform, sometimes to an outdated name
 * (Asia/Calcutta for Asia/Kolkata).
 */
export function isTimeZone(value: unknown): value is string {
  if (typeof value !== "string" || !/^[a-z][!-~]*$/i.test(value)) return false;
  const offset = fixedOffset(value);
  if (offset !== undefined) return Math.abs(offset) <= MAX_OFFSET_SECONDS;
  if (value.length === 3 && !THREE_LETTERS.test(value)) return false;
  try {
    getZoneFormat(value);
    return true;
  } catch {
    return false;
  }
}

/** The windows of one period in one time zone. Instants are integer microseconds since the epoch. */
export interface Calendar {
  /**
   * Returns five ascending instants: the start of the previous window, the start and the end of the window that
   * contains `nowUs`, and the ends of the two windows after it. Each window starts when the one before ends, and none
   * is empty. Do not write to the array: it is returned again until the window changes.
   * @throws RangeError if `nowUs` is NaN or outside the safe integers (the years 1684 to 2255).
   */
  boundariesAround(nowUs: number): Float64Array;
}

const SECOND_US = 1_000_000;
const DAY_SECONDS = 86_400;

/** Days from the first day of any window to a day in the next window. */
export const DAYS_MAX: Readonly<Record<CalendarPeriod, number>> = {
  day: 1,
  week: 7,
  month: 31,
  year: 366,
};

/**
 * Creates a calendar. A date starts when the zone's clocks first show 00:00 or, if a clock change skips midnight, right
 * after the gap, as in Temporal's startOfDay. If clocks go back over midnight, the repeated part of the old date
 * belongs to the new window. A date that a zone skipped has no window.
 * @param timeZone a name that isTimeZone() accepts.
 * @param startsOn the first day of each window. A month without that day starts on its last day.
 * @param startsAt a local time such as "14:30" or "14:30:05", which takes the place of midnight.
 */
export function createCalendar(
  period: CalendarPeriod,
  timeZone: string,
  startsOn = USUAL_STARTS[period],
  startsAt = "",
): Calendar {
  const offsetAt = createOffsets(timeZone);
  const firstDayOf = createFirstDays(period, startsOn);
  const [hour = 0, minute = 0, rest = 0] = startsAt.split(":").map(Number);
  const second = 3_600 * hour + 60 * minute + rest;
  const startOf = (day: number) => instantOf(day * DAY_SECONDS + second, offsetAt) * SECOND_US;
  const next = (firstDay: number) => firstDayOf(firstDay + DAYS_MAX[period]);
  const previous = (firstDay: number) => firstDayOf(firstDay - 1);

  function find(nowUs: number): Float64Array {
    if (!(Math.abs(nowUs) <= Number.MAX_SAFE_INTEGER)) {
      throw new RangeError(`not an instant in integer microseconds: ${nowUs}`);
    }
    const seconds = Math.floor(nowUs / SECOND_US);
    // The local date. Its window may not have begun yet, or have ended if clocks have gone back over midnight.
    let day = firstDayOf(Math.floor((seconds + offsetAt(seconds)) / DAY_SECONDS));
    let start = startOf(day);
    while (start > nowUs) {
      day = previous(day);
      start = startOf(day);
    }
    let following = next(day);
    let end = startOf(following);
    while (end <= nowUs) {
      day = following;
      start = end;
      following = next(day);
      end = startOf(following);
    }
    // A skipped date starts at the same instant as the date after it. It is left out, here and below.
    day = previous(day);
    while (startOf(day) >= start) day = previous(day);
    const boundaries = Float64Array.of(startOf(day), start, end, 0, 0);
    for (let index = 3; index < boundaries.length; ) {
      following = next(following);
      boundaries[index] = startOf(following);
      if (boundaries[index]! > boundaries[index - 1]!) index += 1;
    }
    return boundaries;
  }

  // Within a window this takes 6 ns. find() takes about 60 us, or 140 us near a clock change, nearly all of it in Intl.
  let known: Float64Array = new Float64Array(5);
  return {
    boundariesAround(nowUs) {
      if (!(nowUs >= known[1]! && nowUs < known[2]!)) known = find(nowUs);
      return known;
    },
  };
}

/** Returns by how many seconds local time is ahead of UTC, at a time in whole seconds since the epoch. */
type OffsetAt = (seconds: number) => number;

/** By zone in lower case, so there are some hundred at most. A format takes far longer to create than a limit. */
const formats = new Map<string, Intl.DateTimeFormat>();

/** @throws RangeError if the platform has no such zone. */
function getZoneFormat(timeZone: string): Intl.DateTimeFormat {
  const known = formats.get(timeZone.toLowerCase());
  if (known !== undefined) return known;
  const format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
  formats.set(timeZone.toLowerCase(), format);
  return format;
}

function createOffsets(timeZone: string): OffsetAt {
  const fixed = fixedOffset(timeZone);
  if (fixed !== undefined) return () => fixed;
  const format = getZoneFormat(timeZone);
  return (seconds) => {
    // Such as "1/1/1890, GMT+00:53:28", or only "GMT".
    const [, sign, ...parts] = /GMT(\D)?(\d\d)?:?(\d\d)?:?(\d\d)?/.exec(
      format.format(seconds * 1_000),
    )!;
    const offset = parts.reduce((sum, part = "0") => 60 * sum + Number(part), 0);
    return sign === "+" ? offset : 0 - offset;
  };
}

/**
 * Returns the second since the epoch at which the zone's clocks first show `local` (seconds from 1970-01-01 00:00).
 * Every offset is under 24 hours, so this is at most a day from that time in UTC. Within these two days, the offset
 * changes at most once: no zone has changed it twice within three days since 1900.
 */
function instantOf(local: number, offsetAt: OffsetAt): number {
  const from = local - DAY_SECONDS;
  const to = local + DAY_SECONDS;
  const before = offsetAt(from);
  const after = offsetAt(to);
  if (before === after) return local - before;
  const change = changeBetween(from, to, before, offsetAt);
  // A time before the change has the old offset, and a later one the new. If the change skips the time, it stands in.
  return local - before < change ? local - before : Math.max(local - after, change);
}

/** Returns the first second at which the offset is no longer `before`, which it is at `from` but not at `to`. */
function changeBetween(from: number, to: number, before: number, offsetAt: OffsetAt): number {
  let old = from;
  let changed = to;
  while (changed - old > 1) {
    const middle = Math.floor((old + changed) / 2);
    if (offsetAt(middle) === before) old = middle;
    else changed = middle;
  }
  return changed;
}

/** Returns a function from any day to the first day of its window. Both are counted from 1970-01-01. */
function createFirstDays(
  period: CalendarPeriod,
  startsOn: CalendarStart | undefined,
): (day: number) => number {
  if (period === "day") return (day) => day;
  if (period === "week") {
    // Day 4 is a Monday.
    const first = 4 + WEEKDAYS.indexOf(String(startsOn));
    return (day) => day - modulo(day - first, 7);
  }
  if (period === "month") {
    const startIn = (year: number, month: number) => {
      const end = daysFromCivil(year, month + 1, 1);
      return Math.min(daysFromCivil(year, month, Number(startsOn)), end - 1);
    };
    return (day) => {
      const { year, month } = monthOf(day);
      const first = startIn(year, month);
      return first <= day ? first : startIn(year, month - 1);
    };
  }
  const [month, date] = String(startsOn).split("-").map(Number);
  return (day) => {
    const { year } = monthOf(day);
    const first = daysFromCivil(year, month!, date!);
    return first <= day ? first : daysFromCivil(year - 1, month!, date!);
  };
}

/** Returns the days from 1970-01-01 to a date. `month` may also be 0 or 13, in the year before or after. */
export function daysFromCivil(year: number, month: number, day: number): number {
  return Date.UTC(year, month - 1, day) / (DAY_SECONDS * 1_000);
}

/** Returns the month of a day, 1 to 12, and its year. */
function monthOf(days: number): { readonly year: number; readonly month: number } {
  const date = new Date(days * DAY_SECONDS * 1_000);
  return { year: date.getUTCFullYear(), month: date.getUTCMonth() + 1 };
}

function modulo(value: number, divisor: number): number {
  return value - Math.floor(value / divisor) * divisor;
}
