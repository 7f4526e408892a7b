// Adds up two counts of one limit and key that were kept apart, such as one in a file and one in Redis.
//
// The same count may be added more than once, so only its growth is added. Example: Redis has 50 units, 10 of which
// came from an earlier version of the file. If the file now has 14, the sum is 54.

import { addCalendarWindow } from "./calendar-window/arithmetic.ts";
import { advance, type CompiledLimit, consumed, raise } from "./dispatch.ts";
import { addSlidingLog } from "./sliding-log/arithmetic.ts";
import { chargePrevious, previousCountOf } from "./sliding-window/arithmetic.ts";
import type { State } from "./state/state.ts";
import { countOf, moveCount, startOfCount, takeCount } from "./window-count.ts";

/**
 * Adds the units of `other` to `state`. It first brings all three states to their `now`.
 * @param known an earlier version of `other`, whose units `state` has already.
 */
export function addCounts(limit: CompiledLimit, state: State, other: State, known: State): void {
  if (!isAddable(limit)) return;

  advance(limit, state);
  advance(limit, other);
  advance(limit, known);
  const growthOf = (read: (count: State) => number) => Math.max(0, read(other) - read(known));

  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket": {
      const usedOf = (count: State) => consumed(limit, count);
      raise(limit, state, usedOf(state) + growthOf(usedOf));
      break;
    }
    case "fixed-window":
      // If windows start with a key's first request, the two starts can differ. The earlier one applies.
      moveCount(state, Math.min(startOfCount(state), startOfCount(other)));
      takeCount(state, growthOf(countOf));
      break;
    case "sliding-window":
      takeCount(state, growthOf(countOf));
      chargePrevious(state, growthOf(previousCountOf));
      break;
    case "calendar-window":
      addCalendarWindow(state, other, known);
      break;
    case "sliding-log":
      addSlidingLog(limit, state, other, known);
      break;
  }
}

/** The permits of a concurrency limit belong to their reservations, so they cannot move to another count. */
export function isAddable({ algorithm }: CompiledLimit): boolean {
  return algorithm !== "concurrency";
}
