// Calendar window: at most `limit` units per day, week, month or year, in the local time of a time zone. A day of 23 or
// 25 hours is one day. Any span no longer than a window allows at most twice the limit, if there is a burst on each
// side of midnight. If the clock is stepped back, no units become free, and no key is locked out beyond the end of the
// next window. This node computes the boundaries, also for the Lua twin, arithmetic.lua.

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state.ts";
import type { Calendar, CalendarPeriod, CalendarStart } from "./calendar.ts";

/** At most `limit` units per `period` of the calendar. */
export interface CalendarWindowLimit extends LimitBase {
  readonly algorithm: "calendar-window";
  readonly period: CalendarPeriod;
  readonly timeZone: string;
  /** First day of the windows; undefined for the usual one. */
  readonly startsOn: CalendarStart | undefined;
  /** Local time at which they start, as "14:30" or "14:30:05"; undefined for midnight. */
  readonly startsAt: string | undefined;
  readonly calendar: Calendar;
}

// State: numbers[at] = start of the window, numbers[at + 1] = units taken in it, numbers[at + 2] = its end. With
// `keepPrevious`, the width is 4, and numbers[at + 3] = units taken in the window before. Its twin is previous.lua.

/**
 * Brings the state to `now`. A window in use lasts until its own end, even if it comes from another billing day or
 * other time-zone data. If the state is in the next window, it stays there: the clock was stepped back over a boundary.
 * Any other window that starts later becomes the current one and keeps its count.
 */
export function advanceCalendarWindow(
  limit: CalendarWindowLimit,
  { numbers, at, now }: State,
): void {
  const end = numbers[at + 2]!;
  if (end <= now && limit.keepsPrevious)
    numbers[at + 3] = end >= limit.calendar.boundariesAround(now)[1]! ? numbers[at + 1]! : 0;
  if (end <= now) numbers[at + 1] = 0;
  const isUsed = numbers[at + 1]! > 0;
  if (isUsed && numbers[at]! <= now) return;
  const boundaries = limit.calendar.boundariesAround(now);
  if (isUsed && numbers[at] === boundaries[2]) return;
  numbers[at] = boundaries[1]!;
  numbers[at + 2] = boundaries[2]!;
}

/** No window is a quarter longer than the one before or after it. */
const LONGEST = 1.25;

/** With `keepPrevious`, removes units from the total of the window before, if they were taken in it. */
export function givePrevious(
  { keepsPrevious }: LimitBase,
  { numbers, at }: State,
  units: number,
  takenAt: number,
): void {
  const beforeUs = numbers[at]! - takenAt;
  if (keepsPrevious && beforeUs > 0 && beforeUs < LONGEST * (numbers[at + 2]! - numbers[at]!))
    numbers[at + 3] = Math.max(numbers[at + 3]! - units, 0);
}

/** Returns the microseconds for which a state with `keepPrevious` must be kept; at most 0 for all other limits. */
export function keptForPrevious(limit: LimitBase, state: State): number {
  if (!limit.keepsPrevious) return 0;
  const { numbers, at, now } = state;
  const end = numbers[at + 2]!;
  if (numbers[at + 1]! > 0) return end + LONGEST * (end - numbers[at]!) - now;
  return numbers[at + 3]! > 0 ? end - now : 0;
}
