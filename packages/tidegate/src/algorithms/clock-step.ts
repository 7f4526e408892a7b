// Adapts the state of a key when the wall clock is stepped, as by NTP or an operator. All times are in microseconds.
//
// Buckets, spans, logs and permits go by the time that passes, so their instants move with the step. Windows with a
// counter keep to the wall clock, but take their counts along if a step back is undone. Example: at 12:00:30, the clock
// is stepped back by an hour, and a key uses up the minute from 11:00. When the clock is corrected, that count moves to
// the minute from 12:00. Otherwise a clock that jumps back and forth would open a new window each time.

import { type CalendarWindowLimit, setCalendarWindow } from "./calendar-window/arithmetic.ts";
import { calendarEndOf } from "./calendar-window/window-state.ts";
import { followClockConcurrency } from "./concurrency/arithmetic.ts";
import { advance, type CompiledLimit, windowStart } from "./dispatch.ts";
import { startsOnRequest } from "./fixed-window/arithmetic.ts";
import { followClockSlidingLog } from "./sliding-log/arithmetic.ts";
import { followClockSlidingWindow } from "./sliding-window/arithmetic.ts";
import type { State } from "./state/state.ts";
import { followClockTokenBucket } from "./token-bucket/bucket-state.ts";
import { moveCount, startOfCount } from "./window-count.ts";

/** A step of the wall clock, forward or back, as opposed to time that has passed. */
export interface ClockStep {
  /** The size of the step; negative for a step back. */
  readonly us: number;
  /** The time before the step. */
  readonly from: number;
  /** Up to this time, a step forward only undoes earlier steps back. If it undoes none, this is not after `from`. */
  readonly undoneTo: number;
}

/** Adapts the state of one limit, which need not be advanced, to a step of the wall clock. */
export function followClock(limit: CompiledLimit, state: State, step: ClockStep): void {
  const { us } = step;
  switch (limit.algorithm) {
    case "fixed-window":
      followClockWindow(limit, state, step);
      break;
    case "sliding-window":
      if (limit.hasCounters) followClockWindow(limit, state, step);
      else followClockSlidingWindow(state, us);
      break;
    case "calendar-window":
      followClockCalendar(limit, state, step);
      break;
    case "token-bucket":
    case "leaky-bucket":
      followClockTokenBucket(state, us);
      break;
    case "concurrency":
      followClockConcurrency(state, us);
      break;
    case "sliding-log":
      followClockSlidingLog(state, us);
      break;
  }
}

/** Moves the count of a window forward by the time that the step undoes. */
function followClockWindow(
  limit: CompiledLimit,
  state: State,
  { from, undoneTo }: ClockStep,
): void {
  const isUndoing = undoneTo > from;
  // A window that is still ahead of the clock was opened before the step back, so it is in its place already.
  const isWindowAhead = startOfCount(state) > from;
  if (!isUndoing || isWindowAhead) return;

  advance(limit, { ...state, now: from });
  if (startsOnRequest(limit)) {
    // Such a window is not aligned to the wall clock, so it moves by exactly the time that is undone.
    moveCount(state, startOfCount(state) + undoneTo - from);
  } else {
    moveCount(state, windowStart(limit, undoneTo));
  }
}

/** If the undone time reaches beyond the end of the window in use, the count moves to the window of `undoneTo`. */
function followClockCalendar(
  limit: CalendarWindowLimit,
  state: State,
  { from, undoneTo }: ClockStep,
): void {
  const end = calendarEndOf(state);
  const wasCurrent = startOfCount(state) <= from && from < end;
  if (wasCurrent && end <= undoneTo) {
    setCalendarWindow(limit, state, undoneTo);
  }
}
