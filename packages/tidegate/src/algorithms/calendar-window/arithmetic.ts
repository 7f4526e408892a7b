// Calendar window: at most `limit` units per day, week, month or year, in the local time of a time zone. A day of 23 or
// 25 hours is one day. Any span no longer than a window allows at most twice the limit, if there is a burst on each
// side of midnight. If the clock is stepped back, no units become free, and no key is locked out beyond the end of the
// next window. This node computes the boundaries, also for the Lua twin, arithmetic.lua.

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { countOf, giveCount, waitCount } from "../window-count.ts";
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

// State: numbers[at] is the start of the window. The other numbers have these offsets.
/** Units in use, with the earlier ones. */
const COUNT = 1;
const END = 2;
/** With `keepPrevious`: the total of the window that ended last. */
const PREVIOUS = 3;
/** Units that were taken before the windows moved, and the end of their own window. */
const EARLIER = 4;
const EARLIER_END = 5;
export const CALENDAR_WIDTH = 6;

/** No window is a quarter longer than the one before or after it. */
const LONGEST = 1.25;

function numberOf({ numbers, at }: State, offset: number): number {
  return numbers[at + offset]!;
}

export const calendarEndOf = (state: State) => numberOf(state, END);
export const previousTotalOf = (state: State) => numberOf(state, PREVIOUS);

function longestOf({ numbers, at }: State): number {
  return LONGEST * (numbers[at + END]! - numbers[at]!);
}

/**
 * Brings the state to `now`. A window in use lasts until its own end, even if it comes from other time-zone data. If
 * the state is in the next window, it stays there: the clock was stepped back over a boundary. Any other window that
 * starts later becomes the current one and keeps its count.
 */
export function advanceCalendarWindow(limit: CalendarWindowLimit, state: State): void {
  const { numbers, at, now } = state;
  const earlier = numberOf(state, EARLIER);
  const end = numbers[at + END]!;
  const taken = countOf(state) - earlier;
  const isUsed = taken > 0 && now < end;
  if (!isUsed || numbers[at]! > now) {
    const boundaries = limit.calendar.boundariesAround(now);
    if (end <= now) {
      numbers[at + PREVIOUS] = limit.keepsPrevious && end >= boundaries[1]! ? taken : 0;
      numbers[at + COUNT] = earlier;
    }
    if (!isUsed || numbers[at] !== boundaries[2]) setCalendarWindow(limit, state, now);
  }
  if (earlier > 0) advanceEarlier(limit, state);
}

/** Moves the count to the window that contains `instant`. */
export function setCalendarWindow(limit: CalendarWindowLimit, state: State, instant: number): void {
  const boundaries = limit.calendar.boundariesAround(instant);
  state.numbers[state.at] = boundaries[1]!;
  state.numbers[state.at + END] = boundaries[2]!;
}

function advanceEarlier({ keepsPrevious }: LimitBase, state: State): void {
  const { numbers, at, now } = state;
  const earlierEnd = numbers[at + EARLIER_END]!;
  if (earlierEnd <= now) {
    if (keepsPrevious && earlierEnd > numbers[at]!) numbers[at + PREVIOUS] = numbers[at + EARLIER]!;
    numbers[at + COUNT]! -= numbers[at + EARLIER]!;
  }
  // They end far ahead only if the clock was stepped back. They then become units of the current window.
  if (earlierEnd <= now || earlierEnd > numbers[at + END]! + longestOf(state))
    numbers.fill(0, at + EARLIER, at + CALENDAR_WIDTH);
}

/**
 * Converts the state of a calendar with another start. The current window of `limit` applies at once, and the units in
 * use keep their end. The units of two other windows both get the later end.
 */
export function moveCalendarWindow(limit: CalendarWindowLimit, state: State): void {
  advanceCalendarWindow(limit, state);
  const { numbers, at, now } = state;
  const [, start, end] = limit.calendar.boundariesAround(now);
  const earlier = numbers[at + EARLIER]!;
  const others = [
    { units: countOf(state) - earlier, until: numbers[at + END]! },
    { units: earlier, until: numbers[at + EARLIER_END]! },
  ].filter(({ units, until }) => units > 0 && until !== end);
  numbers[at] = start!;
  numbers[at + END] = end!;
  numbers[at + EARLIER] = others.reduce((sum, { units }) => sum + units, 0);
  numbers[at + EARLIER_END] = Math.max(0, ...others.map(({ until }) => until));
}

/** Adds the units of another state, less those of `known`. All are advanced. */
export function addCalendarWindow({ numbers, at }: State, other: State, known: State): void {
  for (const offset of [COUNT, PREVIOUS, EARLIER])
    numbers[at + offset]! += Math.max(0, numberOf(other, offset) - numberOf(known, offset));
  numbers[at + EARLIER_END] = Math.max(numbers[at + EARLIER_END]!, numberOf(other, EARLIER_END));
}

/** Moves the ends to a clock that is `us` ahead, after the start has moved. */
export function shiftCalendarWindow(limit: CalendarWindowLimit, state: State, us: number): void {
  setCalendarWindow(limit, state, state.numbers[state.at]!);
  if (numberOf(state, EARLIER) > 0) state.numbers[state.at + EARLIER_END]! += us;
}

/** Returns the instant at which `units` of those in use have returned. */
function returnOf(state: State, units: number): number {
  const end = state.numbers[state.at + END]!;
  const earlier = numberOf(state, EARLIER);
  if (earlier === 0) return end;
  const earlierEnd = state.numbers[state.at + EARLIER_END]!;
  if (earlierEnd < end) return units <= earlier ? earlierEnd : end;
  return units <= countOf(state) - earlier ? end : earlierEnd;
}

export function waitCalendarWindow(limit: LimitBase, state: State, cost: number): number {
  return waitCount(limit, state, cost, returnOf(state, countOf(state) + cost - limit.limit));
}

export function resetAfterCalendarWindow(state: State): number {
  return countOf(state) > 0 ? returnOf(state, countOf(state)) - state.now : 0;
}

/** Returns the units in use of a state that has not been advanced. */
export function lastingCalendarWindow(state: State): number {
  const earlier = numberOf(state, EARLIER);
  const taken = state.now < numberOf(state, END) ? countOf(state) - earlier : 0;
  return taken + (state.now < numberOf(state, EARLIER_END) ? earlier : 0);
}

/** Removes the units in use of a state that need not be advanced. Those of a window that has ended stay. */
export function clearCalendarWindow({ numbers, at, now }: State): void {
  if (now < numbers[at + EARLIER_END]!) {
    numbers[at + COUNT]! -= numbers[at + EARLIER]!;
    numbers.fill(0, at + EARLIER, at + CALENDAR_WIDTH);
  }
  if (now < numbers[at + END]!) numbers[at + COUNT] = numbers[at + EARLIER]!;
}

/** Returns the mark of units that were taken before the windows moved. */
export function movedMark(mark: number): number {
  return -mark;
}

/**
 * Removes units from the window in which they were taken.
 * @param mark negated if they were taken before the windows moved.
 */
export function giveCalendarWindow(
  limit: LimitBase,
  state: State,
  units: number,
  mark: number,
): void {
  const { numbers, at } = state;
  const takenAt = Math.abs(mark);
  const beforeUs = numbers[at]! - takenAt;
  const earlier = numberOf(state, EARLIER);
  const isMoved = mark < 0 && beforeUs !== 0 && earlier > 0;
  if (isMoved && numbers[at + EARLIER_END]! - takenAt < longestOf(state)) {
    numbers[at + COUNT]! -= Math.min(units, earlier);
    numbers[at + EARLIER]! -= Math.min(units, earlier);
  } else {
    giveCount(state, units, takenAt);
    if (earlier > countOf(state)) numbers[at + EARLIER] = countOf(state);
    if (limit.keepsPrevious && beforeUs > 0 && beforeUs < longestOf(state))
      numbers[at + PREVIOUS] = Math.max(numbers[at + PREVIOUS]! - units, 0);
  }
  if (earlier > 0 && numbers[at + EARLIER] === 0) numbers[at + EARLIER_END] = 0;
}

/** Returns the microseconds for which a state must be kept for `keepPrevious`; at most 0 if it need not. */
export function keptForPrevious(
  limit: LimitBase & { readonly algorithm: string },
  state: State,
): number {
  if (limit.algorithm !== "calendar-window") return 0;
  if (limit.keepsPrevious && countOf(state) > 0)
    return resetAfterCalendarWindow(state) + longestOf(state);
  return numberOf(state, PREVIOUS) > 0 ? numberOf(state, END) - state.now : 0;
}
