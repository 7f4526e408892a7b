// Adds two counts of one limit that were kept apart, such as one in a file and one in Redis.

import { addCalendarWindow } from "./calendar-window/arithmetic.ts";
import { advance, type CompiledLimit, consumed, raise } from "./dispatch.ts";
import type { EntryLog } from "./entry-log.ts";
import { takeSlidingLog } from "./sliding-log/arithmetic.ts";
import type { State } from "./state.ts";
import { countOf, takeCount } from "./window-count.ts";

/**
 * Adds `other` to `state`, and advances all three. Permits and fair shares stay as they are in `state`.
 * @param known an earlier version of `other`, which `state` contains already.
 */
export function addCounts(limit: CompiledLimit, state: State, other: State, known: State): void {
  if (!isAddable(limit)) return;
  const { numbers, at } = state;
  for (const count of [state, other, known]) advance(limit, count);
  const newIn = (read: (count: State) => number) => Math.max(0, read(other) - read(known));
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      raise(limit, state, consumed(limit, state) + newIn((count) => consumed(limit, count)));
      break;
    case "fixed-window":
      // A window may start with its first request.
      numbers[at] = Math.min(numbers[at]!, other.numbers[other.at]!);
      takeCount(state, newIn(countOf));
      break;
    case "sliding-window":
      takeCount(state, newIn(countOf));
      numbers[at + 2]! += newIn((count) => count.numbers[count.at + 2]!);
      break;
    case "calendar-window":
      addCalendarWindow(state, other, known);
      break;
    case "sliding-log": {
      const [lastUs = 0] = entriesOf(known).at(-1) ?? [];
      const added = entriesOf(other).filter(([time]) => time > lastUs);
      const all = [...entriesOf(state), ...added].sort(([a], [b]) => a - b);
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
