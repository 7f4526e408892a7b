// The numbers that a key stores for a calendar window. Its units are "own" if they were taken in that window, and
// "earlier" if they were taken before the windows were moved to another day or time; see earlier-units.ts.

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { countOf, startOfCount } from "../window-count.ts";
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

// The state of a key, from numbers[at] on. The first two numbers are the counter of window-count.ts, which takes units.
/** The start of the window. All instants are in microseconds. */
export const START = 0;
/** All units in use: the own and the earlier ones. */
export const COUNT = 1;
/** The end of the window. */
export const END = 2;
/** The total of the window that ended last. It is 0 unless the limit has the option `keepPrevious`. */
export const PREVIOUS = 3;
/** The earlier units, and the instant at which they return. Usually both are 0. */
export const EARLIER = 4;
export const EARLIER_END = 5;
export const CALENDAR_WIDTH = 6;

export function read({ numbers, at }: State, slot: number): number {
  return numbers[at + slot]!;
}

export function write({ numbers, at }: State, slot: number, value: number): void {
  numbers[at + slot] = value;
}

export const calendarEndOf = (state: State) => read(state, END);
export const previousTotalOf = (state: State) => read(state, PREVIOUS);
export const earlierUnitsOf = (state: State) => read(state, EARLIER);
export const earlierEndOf = (state: State) => read(state, EARLIER_END);
export const ownUnitsOf = (state: State) => countOf(state) - earlierUnitsOf(state);

/** Whether one window can last from the instant `from` to `until`. */
export function isWithinOneWindow(state: State, from: number, until: number): boolean {
  return until - from < maxLengthUs(state);
}

/**
 * A state has the boundaries of only one window, so the length of its neighbours is estimated. None is a quarter
 * longer: 31 days follow on 28, or 25 hours on 24. But any two windows together are longer than that.
 */
const MAX_LENGTH_RATIO = 1.25;

/** Returns an upper bound for the length of the windows before and after the stored one. */
export function maxLengthUs(state: State): number {
  return MAX_LENGTH_RATIO * (calendarEndOf(state) - startOfCount(state));
}
