// Adds two counts of one limit that were kept apart, such as one in a file and one in Redis.

import { addCalendarWindow } from "./calendar-window/arithmetic.ts";
import { advance, type CompiledLimit, consumed, raise } from "./dispatch.ts";
import type { EntryLog } from "./entry-log.ts";
import { takeSlidingLog } from "./sliding-log/arithmetic.ts";
import type { State } from "./state.ts";
import { countOf, takeCount } from "./window-count.ts";

/** Adds `other` to `state`, and advances both. Permits and fair shares stay as they are in `state`. */
export function addCounts(limit: CompiledLimit, state: State, other: State): void {
  if (!isAddable(limit)) return;
  const { numbers, at } = state;
  advance(limit, state);
  advance(limit, other);
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      raise(limit, state, consumed(limit, state) + consumed(limit, other));
      break;
    case "fixed-window":
      // A window may start with its first request.
      numbers[at] = Math.min(numbers[at]!, other.numbers[other.at]!);
      takeCount(state, countOf(other));
      break;
    case "sliding-window":
      takeCount(state, countOf(other));
      numbers[at + 2]! += other.numbers[other.at + 2]!;
      break;
    case "calendar-window":
      addCalendarWindow(state, other);
      break;
    case "sliding-log": {
      const all = [...entriesOf(state), ...entriesOf(other)].sort(([a], [b]) => a - b);
      (state.entries![state.index] as EntryLog).clear();
      numbers.fill(0, at, at + limit.width);
      for (const [time, units] of all) takeSlidingLog(state, units, time);
    }
  }
}

/** Permits belong to their reservations, and the numbers of a fair share to its common bucket. */
export function isAddable({ algorithm }: CompiledLimit): boolean {
  return algorithm !== "concurrency" && algorithm !== "fair-share";
}

/** Returns the entries of a sliding log, the oldest first. */
export function entriesOf({ entries, index }: State): [time: number, units: number][] {
  const log = entries![index] as EntryLog;
  return Array.from({ length: log.size }, (_, entry) => [log.timeAt(entry), log.unitsAt(entry)]);
}
