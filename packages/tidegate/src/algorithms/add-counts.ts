// Adds two counts of one limit that were kept apart, such as one in a file and one in Redis.

import { addCalendarWindow } from "./calendar-window/arithmetic.ts";
import { advance, type CompiledLimit, consumed, raise } from "./dispatch.ts";
import { addSlidingLog } from "./sliding-log/arithmetic.ts";
import { chargePrevious, previousCountOf } from "./sliding-window/arithmetic.ts";
import type { State } from "./state/state.ts";
import { countOf, moveCount, startOfCount, takeCount } from "./window-count.ts";

/**
 * Adds `other` to `state`, and advances all three. Permits stay as they are in `state`.
 * @param known an earlier version of `other`, which `state` contains already.
 */
export function addCounts(limit: CompiledLimit, state: State, other: State, known: State): void {
  if (!isAddable(limit)) return;
  for (const count of [state, other, known]) advance(limit, count);
  const newIn = (read: (count: State) => number) => Math.max(0, read(other) - read(known));
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      raise(limit, state, consumed(limit, state) + newIn((count) => consumed(limit, count)));
      break;
    case "fixed-window":
      // A window may start with its first request.
      moveCount(state, Math.min(startOfCount(state), startOfCount(other)));
      takeCount(state, newIn(countOf));
      break;
    case "sliding-window":
      takeCount(state, newIn(countOf));
      chargePrevious(state, newIn(previousCountOf));
      break;
    case "calendar-window":
      addCalendarWindow(state, other, known);
      break;
    case "sliding-log":
      addSlidingLog(limit, state, other, known);
  }
}

/** Permits belong to their reservations. */
export function isAddable({ algorithm }: CompiledLimit): boolean {
  return algorithm !== "concurrency";
}
