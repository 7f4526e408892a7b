// Keeps the units of a key whose calendar windows are moved.
//
// A calendar window can be moved while a key uses it, as when a customer's billing day changes. The new window
// applies at once. The units in use become "earlier" units: they still count, but return at the end of their old
// window. Units taken afterwards are the window's "own". Example, with months that are moved to start on the 20th:
//
//   date                      window            own   earlier
//   10 Jan, before the move   1 Jan to 1 Feb    70    0
//   10 Jan, after the move    20 Dec to 20 Jan  0     70 until 1 Feb
//   15 Jan, 5 more are taken  20 Dec to 20 Jan  5     70 until 1 Feb
//   20 Jan                    20 Jan to 20 Feb  0     70 until 1 Feb
//   1 Feb                     20 Jan to 20 Feb  0     0

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { countOf, startOfCount } from "../window-count.ts";
import {
  COUNT,
  calendarEndOf,
  EARLIER,
  EARLIER_END,
  earlierEndOf,
  earlierUnitsOf,
  isWithinOneWindow,
  maxLengthUs,
  PREVIOUS,
  write,
} from "./window-state.ts";

/** Units that return together, at the instant `until`. */
interface UnitGroup {
  readonly units: number;
  readonly until: number;
}

/**
 * Makes the units of a key earlier ones, once its state has the new window. Those that end with this window are its
 * own. A state has room for one group of earlier units, so several groups all get the latest end.
 */
export function keepAsEarlier(state: State, groups: readonly UnitGroup[]): void {
  const earlier = groups.filter(({ units, until }) => units > 0 && until !== calendarEndOf(state));
  const earlierUnits = earlier.reduce((sum, { units }) => sum + units, 0);
  write(state, EARLIER, earlierUnits);
  write(state, EARLIER_END, Math.max(0, ...earlier.map(({ until }) => until)));
}

/** Brings the earlier units to `now`: frees them if their old window has ended. */
export function advanceEarlier({ keepsPrevious }: LimitBase, state: State): void {
  const earlierEnd = earlierEndOf(state);
  if (earlierEnd <= state.now) {
    const hasEndedLast = earlierEnd > startOfCount(state);
    if (keepsPrevious && hasEndedLast) write(state, PREVIOUS, earlierUnitsOf(state));
    freeEarlierUnits(state, earlierUnitsOf(state));
  } else if (earlierEnd > calendarEndOf(state) + maxLengthUs(state)) {
    // So distant an end means that the clock was stepped back. The units stay in the count, as the window's own.
    setEarlierUnits(state, 0);
  }
}

/** Removes earlier units, also from the count. */
export function freeEarlierUnits(state: State, units: number): void {
  write(state, COUNT, countOf(state) - units);
  setEarlierUnits(state, earlierUnitsOf(state) - units);
}

/** Sets how many units of the count are earlier ones. */
export function setEarlierUnits(state: State, units: number): void {
  write(state, EARLIER, units);
  if (units === 0) write(state, EARLIER_END, 0);
}

/**
 * A mark is the instant by which a request's receipt names the window of its units. This flags the mark of units that
 * were taken before the windows were moved. A receipt has only one number for each limit, so the flag is its sign.
 */
export function movedMark(mark: number): number {
  return -mark;
}

const isMovedMark = (mark: number) => mark < 0;
export const instantOfMark = (mark: number) => Math.abs(mark);

/** Whether the units of a mark are among the earlier ones. */
export function isMarkOfEarlier(state: State, mark: number): boolean {
  if (!isMovedMark(mark) || earlierUnitsOf(state) <= 0) return false;

  // If the windows were moved back, the units are the window's own again. If they are very old, they have returned.
  const takenAt = instantOfMark(mark);
  return takenAt !== startOfCount(state) && isWithinOneWindow(state, takenAt, earlierEndOf(state));
}
