// Computes when the days, weeks, months and years of a time zone begin and end. These are the windows of a calendar
// limit. It works in two steps: find the first day of a window, by plain date arithmetic, and then the instant at which
// that day starts in the zone. In this file, a "day" is a local date, counted from 1970-01-01.

import { SECOND_US } from "../../platform/time-units.ts";
import { firstDayOfMonth, firstDayOfWeek, firstDayOfYear } from "./first-days.ts";
import { createOffsets, DAY_SECONDS, instantOfLocalTime } from "./time-zone.ts";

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

/** The most days in a window. From the first day of any window, this many days lead into the next one. */
export const DAYS_MAX: Readonly<Record<CalendarPeriod, number>> = {
  day: 1,
  week: 7,
  month: 31,
  year: 366,
};

/** The windows of one period in one time zone. Instants are integer microseconds since the epoch. */
export interface Calendar {
  /**
   * Returns the five boundaries of four adjacent windows, none of which is empty:
   *
   *     0   previous   1   contains nowUs   2   next   3   the one after   4
   *               WINDOW_START          WINDOW_END
   *
   * Do not write to the array: it is returned again until the window changes.
   * @throws RangeError if `nowUs` is NaN or outside the safe integers (the years 1684 to 2255).
   */
  boundariesAround(nowUs: number): Float64Array;
}

export const PREVIOUS_START = 0;
export const WINDOW_START = 1;
export const WINDOW_END = 2;
const BOUNDARIES = 5;
const NO_BOUNDARIES: Float64Array = new Float64Array(BOUNDARIES);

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
  // A cache hit takes 6 ns. findBoundaries() takes about 60 us, or 140 us near a clock change, nearly all in Intl.
  // Until then, a calendar is small: each customer may have one.
  let cached = NO_BOUNDARIES;
  return {
    boundariesAround(nowUs) {
      const isCached = nowUs >= cached[WINDOW_START]! && nowUs < cached[WINDOW_END]!;
      if (!isCached) {
        cached = findBoundaries(createWindows({ period, timeZone, startsOn, startsAt }), nowUs);
      }
      return cached;
    },
  };
}

/** The sequence of a calendar's windows. Each is identified by its first day. */
interface Windows {
  /** Returns the window that contains the local date of an instant. */
  ofLocalDate(nowUs: number): number;
  next(firstDay: number): number;
  previous(firstDay: number): number;
  startUs(firstDay: number): number;
}

interface WindowRules {
  readonly period: CalendarPeriod;
  readonly timeZone: string;
  readonly startsOn: CalendarStart | undefined;
  readonly startsAt: string;
}

function createWindows({ period, timeZone, startsOn, startsAt }: WindowRules): Windows {
  const offsetAt = createOffsets(timeZone);
  const firstDayOf = createFirstDays(period, startsOn);
  const startSecond = secondOfDay(startsAt);
  return {
    ofLocalDate(nowUs) {
      const seconds = Math.floor(nowUs / SECOND_US);
      return firstDayOf(Math.floor((seconds + offsetAt(seconds)) / DAY_SECONDS));
    },
    next: (firstDay) => firstDayOf(firstDay + DAYS_MAX[period]),
    previous: (firstDay) => firstDayOf(firstDay - 1),
    startUs: (firstDay) =>
      instantOfLocalTime(firstDay * DAY_SECONDS + startSecond, offsetAt) * SECOND_US,
  };
}

function findBoundaries(windows: Windows, nowUs: number): Float64Array {
  const isInstant = Math.abs(nowUs) <= Number.MAX_SAFE_INTEGER;
  if (!isInstant) throw new RangeError(`not an instant in integer microseconds: ${nowUs}`);

  const { firstDay, start, end } = findWindow(windows, nowUs);

  // Add the neighbours. A date that the zone skipped starts at the same instant as the next, and is left out.
  let earlierDay = windows.previous(firstDay);
  while (windows.startUs(earlierDay) >= start) earlierDay = windows.previous(earlierDay);

  const boundaries = [windows.startUs(earlierDay), start, end];
  let laterDay = windows.next(firstDay);
  while (boundaries.length < BOUNDARIES) {
    laterDay = windows.next(laterDay);
    const boundary = windows.startUs(laterDay);
    if (boundary > boundaries.at(-1)!) boundaries.push(boundary);
  }
  return Float64Array.from(boundaries);
}

/** Returns the window that contains an instant. That is usually the window of the local date. */
function findWindow(
  windows: Windows,
  nowUs: number,
): { firstDay: number; start: number; end: number } {
  let firstDay = windows.ofLocalDate(nowUs);

  // With `startsAt`, that window may not have begun yet.
  let start = windows.startUs(firstDay);
  while (start > nowUs) {
    firstDay = windows.previous(firstDay);
    start = windows.startUs(firstDay);
  }

  // If the clocks have gone back over midnight, it may have ended already.
  let end = windows.startUs(windows.next(firstDay));
  while (end <= nowUs) {
    firstDay = windows.next(firstDay);
    start = end;
    end = windows.startUs(windows.next(firstDay));
  }
  return { firstDay, start, end };
}

/** Returns the seconds from midnight to a time such as "14:30" or "14:30:05"; 0 for "". */
function secondOfDay(time: string): number {
  const [hour = 0, minute = 0, second = 0] = time.split(":").map(Number);
  return 3_600 * hour + 60 * minute + second;
}

/** Returns a function from any day to the first day of its window. */
function createFirstDays(
  period: CalendarPeriod,
  startsOn: CalendarStart | undefined,
): (day: number) => number {
  switch (period) {
    case "day":
      return (day) => day;
    case "week": {
      const weekday = WEEKDAYS.indexOf(String(startsOn));
      return (day) => firstDayOfWeek(day, weekday);
    }
    case "month":
      return (day) => firstDayOfMonth(day, Number(startsOn));
    default: {
      const [month, date] = String(startsOn).split("-");
      return (day) => firstDayOfYear(day, Number(month), Number(date));
    }
  }
}
