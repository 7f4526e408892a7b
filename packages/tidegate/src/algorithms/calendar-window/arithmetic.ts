// The calendar window: at most `limit` units per day, week, month or year, in the local time of a time zone. A day of
// 23 or 25 hours is one day. Lua twin: arithmetic.lua, which receives its boundaries from calendar.ts as well.
//
// It counts like a fixed window, so a burst on each side of midnight gets twice the limit. If the clock is stepped
// back, no units become free, and no key is locked out beyond the end of the next window.
//
// Unlike a fixed window, it can be moved while a key uses it, as when a customer's billing day changes. Example: a key
// has used 70 of 100 units in January. On 10 January, its months are moved to start on the 20th. The window from
// 20 December to 20 January applies at once, but the 70 "earlier" units stay in use until their own end, 1 February.

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { countOf, giveCount, waitCount } from "../window-count.ts";
import {
  type Calendar,
  type CalendarPeriod,
  type CalendarStart,
  WINDOW_END,
  WINDOW_START,
} from "./calendar.ts";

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
const START = 0;
/** All units in use, including the earlier ones. */
const COUNT = 1;
/** The end of the window. */
const END = 2;
/** The total of the window that ended last. It is 0 unless the limit has the option `keepPrevious`. */
const PREVIOUS = 3;
/** The units that were taken before the windows were moved, and their end. Usually both are 0. */
const EARLIER = 4;
const EARLIER_END = 5;
export const CALENDAR_WIDTH = 6;

function read({ numbers, at }: State, slot: number): number {
  return numbers[at + slot]!;
}

export const calendarEndOf = (state: State) => read(state, END);
export const previousTotalOf = (state: State) => read(state, PREVIOUS);

/** Brings the state to `now`: opens a new window if the stored one has ended, and drops earlier units at their end. */
export function advanceCalendarWindow(limit: CalendarWindowLimit, state: State): void {
  const { numbers, at, now } = state;
  const earlier = numbers[at + EARLIER]!;
  const end = numbers[at + END]!;
  const taken = countOf(state) - earlier;

  // A window in use lasts until its stored end, even if a node with other time-zone data has computed that.
  const isInUse = taken > 0 && now < end;
  const isAhead = numbers[at + START]! > now;
  if (!isInUse || isAhead) {
    const current = limit.calendar.boundariesAround(now);
    if (end <= now) {
      const isKept = limit.keepsPrevious && end >= current[WINDOW_START]!;
      numbers[at + PREVIOUS] = isKept ? taken : 0;
      numbers[at + COUNT] = earlier;
    }

    // If the clock was stepped back over one boundary, the key stays in the next window, so nothing is allowed twice.
    // From farther ahead, its count moves to the current window.
    const staysAhead = isInUse && numbers[at + START] === current[WINDOW_END];
    if (!staysAhead) setCalendarWindow(limit, state, now);
  }

  if (earlier > 0) advanceEarlier(limit, state);
}

function advanceEarlier({ keepsPrevious }: LimitBase, state: State): void {
  const { numbers, at, now } = state;
  const earlierEnd = numbers[at + EARLIER_END]!;
  if (earlierEnd <= now) {
    if (keepsPrevious && earlierEnd > numbers[at + START]!) {
      numbers[at + PREVIOUS] = numbers[at + EARLIER]!;
    }
    numbers[at + COUNT]! -= numbers[at + EARLIER]!;
    clearEarlier(state);
  } else if (earlierEnd > numbers[at + END]! + maxLengthUs(state)) {
    // So distant an end means that the clock was stepped back. The units stay in COUNT, and end with this window.
    clearEarlier(state);
  }
}

function clearEarlier({ numbers, at }: State): void {
  numbers[at + EARLIER] = 0;
  numbers[at + EARLIER_END] = 0;
}

/** No window is a quarter longer than the one before or after it. */
const MAX_LENGTH_RATIO = 1.25;

/** Returns an upper bound for the length of the windows next to the stored one. */
function maxLengthUs({ numbers, at }: State): number {
  return MAX_LENGTH_RATIO * (numbers[at + END]! - numbers[at + START]!);
}

/** Moves the count to the window that contains `instant`. */
export function setCalendarWindow(limit: CalendarWindowLimit, state: State, instant: number): void {
  const boundaries = limit.calendar.boundariesAround(instant);
  state.numbers[state.at + START] = boundaries[WINDOW_START]!;
  state.numbers[state.at + END] = boundaries[WINDOW_END]!;
}

/** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
export function waitCalendarWindow(limit: LimitBase, state: State, cost: number): number {
  const missing = countOf(state) + cost - limit.limit;
  return waitCount(limit, state, cost, returnedAt(state, missing));
}

/** Returns the microseconds until no units are in use. */
export function resetAfterCalendarWindow(state: State): number {
  return countOf(state) > 0 ? returnedAt(state, countOf(state)) - state.now : 0;
}

/** Returns the instant by which `units` of those in use have returned. */
function returnedAt(state: State, units: number): number {
  const end = read(state, END);
  const earlier = read(state, EARLIER);
  if (earlier === 0) return end;

  // There are two groups of units. The one that ends first may be enough.
  const earlierEnd = read(state, EARLIER_END);
  if (earlierEnd < end) return units <= earlier ? earlierEnd : end;
  return units <= countOf(state) - earlier ? end : earlierEnd;
}

/**
 * Gives `units` back to the window in which they were taken.
 * @param mark an instant in that window. It is negative if the windows have been moved since; see movedMark().
 */
export function giveCalendarWindow(
  limit: LimitBase,
  state: State,
  units: number,
  mark: number,
): void {
  const { numbers, at } = state;
  const takenAt = Math.abs(mark);
  const beforeStartUs = numbers[at + START]! - takenAt;
  const earlier = numbers[at + EARLIER]!;

  const isFromMovedWindow = mark < 0 && beforeStartUs !== 0;
  const areEarlierUnits =
    isFromMovedWindow && earlier > 0 && numbers[at + EARLIER_END]! - takenAt < maxLengthUs(state);
  if (areEarlierUnits) {
    const given = Math.min(units, earlier);
    numbers[at + COUNT]! -= given;
    numbers[at + EARLIER]! -= given;
  } else {
    giveCount(state, units, takenAt);
    // The earlier units are a part of the count, so they cannot exceed it.
    if (earlier > countOf(state)) {
      numbers[at + EARLIER] = countOf(state);
    }
    const isFromPreviousWindow = beforeStartUs > 0 && beforeStartUs < maxLengthUs(state);
    if (limit.keepsPrevious && isFromPreviousWindow) {
      numbers[at + PREVIOUS] = Math.max(numbers[at + PREVIOUS]! - units, 0);
    }
  }

  if (earlier > 0 && numbers[at + EARLIER] === 0) {
    numbers[at + EARLIER_END] = 0;
  }
}

/** Flags a mark: its units were taken before the windows were moved. A receipt has only one number for each limit. */
export function movedMark(mark: number): number {
  return -mark;
}

/**
 * Moves a key to the windows of `limit`, which start on another day or at another time. The units in use become earlier
 * units, unless they end with the new window. If there are earlier units already, both groups get the later end.
 */
export function moveCalendarWindow(limit: CalendarWindowLimit, state: State): void {
  advanceCalendarWindow(limit, state);

  const { numbers, at, now } = state;
  const earlier = numbers[at + EARLIER]!;
  const groups = [
    { units: countOf(state) - earlier, until: numbers[at + END]! },
    { units: earlier, until: numbers[at + EARLIER_END]! },
  ];

  setCalendarWindow(limit, state, now);
  const others = groups.filter(({ units, until }) => units > 0 && until !== numbers[at + END]);
  numbers[at + EARLIER] = others.reduce((sum, { units }) => sum + units, 0);
  numbers[at + EARLIER_END] = Math.max(0, ...others.map(({ until }) => until));
}

/**
 * Adds the units of `other` to a state. All three states must be advanced.
 * @param known an earlier version of `other`, whose units the state has already.
 */
export function addCalendarWindow({ numbers, at }: State, other: State, known: State): void {
  for (const slot of [COUNT, PREVIOUS, EARLIER]) {
    numbers[at + slot]! += Math.max(0, read(other, slot) - read(known, slot));
  }
  numbers[at + EARLIER_END] = Math.max(numbers[at + EARLIER_END]!, read(other, EARLIER_END));
}

/** Converts a peer's state to a clock that is `us` ahead. The caller has moved its start, and this moves the ends. */
export function shiftCalendarWindow(limit: CalendarWindowLimit, state: State, us: number): void {
  setCalendarWindow(limit, state, read(state, START));
  if (read(state, EARLIER) > 0) {
    state.numbers[state.at + EARLIER_END]! += us;
  }
}

/** Returns the units in use at `now`. The state need not be advanced. */
export function lastingCalendarWindow(state: State): number {
  const earlier = read(state, EARLIER);
  const lastingTaken = state.now < read(state, END) ? countOf(state) - earlier : 0;
  const lastingEarlier = state.now < read(state, EARLIER_END) ? earlier : 0;
  return lastingTaken + lastingEarlier;
}

/**
 * Removes the units in use, for a reset. The state need not be advanced. Units of a window that has ended stay, because
 * they may yet become the previous total.
 */
export function clearCalendarWindow(state: State): void {
  const { numbers, at, now } = state;
  if (now < numbers[at + EARLIER_END]!) {
    numbers[at + COUNT]! -= numbers[at + EARLIER]!;
    clearEarlier(state);
  }
  if (now < numbers[at + END]!) {
    numbers[at + COUNT] = numbers[at + EARLIER]!;
  }
}

/** Returns the microseconds for which a store must keep a state for the sake of `keepPrevious`; at most 0 if none. */
export function keptForPrevious(
  limit: LimitBase & { readonly algorithm: string },
  state: State,
): number {
  if (limit.algorithm !== "calendar-window") return 0;

  // The present count will be the previous total throughout the next window.
  if (limit.keepsPrevious && countOf(state) > 0) {
    return resetAfterCalendarWindow(state) + maxLengthUs(state);
  }
  return read(state, PREVIOUS) > 0 ? read(state, END) - state.now : 0;
}
