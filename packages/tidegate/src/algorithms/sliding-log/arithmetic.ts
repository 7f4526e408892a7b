// Sliding window log: at most `limit` units in any span [t, t + window), exactly. It denies no request that would keep
// to this. Lua twin: arithmetic.lua.
//
// Units taken at the same instant are one entry, so a key has at most `limit` entries, plus one if it is in debt, or
// SOFT_STEPS + 2 under a soft limit. After the limit is lowered, older entries remain until they expire. If the clock
// is stepped back, no units become free, and no key is locked out for more than one extra window.

import type { LimitBase } from "../limit-base.ts";
import type { EntryLog } from "../state/entry-log.ts";
import type { State } from "../state/state.ts";
import { MAX_COUNT } from "../window-count.ts";

/** Beyond its limit, a soft log divides its window into this many steps. */
const SOFT_STEPS = 100;

/** At most `limit` units in any span of `windowUs` microseconds. */
export interface SlidingLogLimit extends LimitBase {
  readonly algorithm: "sliding-log";
}

// State: the log, and numbers[at] = units in it, numbers[at + 1] = time of its newest entry, numbers[at + 2] = time of
// its oldest. (0, 0, 0) is an empty log.
export const loggedUnitsOf = ({ numbers, at }: State) => numbers[at]!;
export const newestTimeOf = ({ numbers, at }: State) => numbers[at + 1]!;
export const oldestTimeOf = ({ numbers, at }: State) => numbers[at + 2]!;

/**
 * Drops entries older than a window. If the newest entry is more than a window ahead, the clock was stepped back. All
 * entries then become one at `now`, so that no key is locked out for more than one extra window.
 */
export function advanceSlidingLog(limit: SlidingLogLimit, state: State): void {
  const { numbers, at, now } = state;
  const log = logOf(state);
  if (numbers[at] === 0) return;
  if (numbers[at + 1]! - now > limit.windowUs) {
    log.clear();
    log.push(now, numbers[at]!);
    numbers[at + 1] = now;
    numbers[at + 2] = now;
  }
  while (log.size > 0 && now - log.timeAt(0) >= limit.windowUs) {
    numbers[at]! -= log.unitsAt(0);
    log.dropOldest();
  }
  settleEnds(state);
}

/** Copies the times of the newest and the oldest entry to the state. */
function settleEnds(state: State): void {
  const { numbers, at } = state;
  const log = logOf(state);
  numbers[at + 1] = log.size > 0 ? log.timeAt(log.size - 1) : 0;
  numbers[at + 2] = log.size > 0 ? log.timeAt(0) : 0;
}

/** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
export function waitSlidingLog(limit: SlidingLogLimit, state: State, cost: number): number {
  const { numbers, at, now } = state;
  const log = logOf(state);
  if (cost > limit.limit) return Number.POSITIVE_INFINITY;
  let missing = cost === 0 ? 0 : numbers[at]! + cost - limit.limit;
  if (missing <= 0) return 0;
  let index = 0;
  for (; missing > log.unitsAt(index); index += 1) missing -= log.unitsAt(index);
  return log.timeAt(index) + limit.windowUs - now;
}

/** Takes `cost` units, in an entry at `from`. Call it only if waitSlidingLog() returned 0. */
export function takeSlidingLog(state: State, cost: number, from = state.now): void {
  const { numbers, at } = state;
  const log = logOf(state);
  // After a small step back of the clock, new units join the newest entry until the clock has caught up.
  const time = Math.max(from, numbers[at + 1]!);
  const newest = log.size - 1;
  if (newest >= 0 && log.timeAt(newest) === time) log.setUnits(newest, log.unitsAt(newest) + cost);
  else log.push(time, cost);
  numbers[at]! += cost;
  settleEnds(state);
}

/**
 * Takes `units` even if they are not available. In a full log, they share one extra entry, whose time moves on with
 * every charge. The entries of allowed requests stay, because refunds find them by time. A full soft log goes on
 * allowing requests, so it moves no entry: the units of each step share one at its end.
 */
export function chargeSlidingLog(limit: SlidingLogLimit, state: State, units: number): void {
  const { numbers, at, now } = state;
  const log = logOf(state);
  const charged = Math.min(units, MAX_COUNT - numbers[at]!);
  if (charged <= 0) return;
  const isFull = log.size > limit.limit;
  if (isFull && !limit.soft) log.setTime(log.size - 1, Math.max(now, numbers[at + 1]!));
  const stepUs = isFull && limit.soft ? limit.windowUs / SOFT_STEPS : 1;
  takeSlidingLog(state, charged, Math.ceil(now / stepUs) * stepUs);
}

/** Fills an empty log with one entry, unless that has expired. */
export function fillSlidingLog(
  limit: SlidingLogLimit,
  state: State,
  [time, units]: [time: number, units: number],
): void {
  if (units > 0 && state.now - time < limit.windowUs) takeSlidingLog(state, units, time);
}

/** Gives back `units` of the entry at `takenAt`, if it still exists; for Infinity, the units taken last. */
export function giveSlidingLog(state: State, units: number, takenAt: number): void {
  const { numbers, at } = state;
  const log = logOf(state);
  let left = units;
  for (let index = log.size - 1; index >= 0 && left > 0; index -= 1) {
    const time = log.timeAt(index);
    if (takenAt !== Number.POSITIVE_INFINITY && time !== takenAt) {
      if (time < takenAt) break;
      continue;
    }
    const there = log.unitsAt(index);
    const given = Math.min(left, there);
    left -= given;
    numbers[at]! -= given;
    if (given < there) log.setUnits(index, there - given);
    else log.drop(index);
  }
  settleEnds(state);
}

/** Adds the entries of another log that are newer than those of `known`. All are advanced. */
export function addSlidingLog(limit: SlidingLogLimit, state: State, other: State, known: State) {
  const added = entriesOf(other).filter(([time]) => time > newestTimeOf(known));
  const all = [...entriesOf(state), ...added].sort(([a], [b]) => a - b);
  logOf(state).clear();
  state.numbers.fill(0, state.at, state.at + limit.width);
  for (const [time, units] of all) takeSlidingLog(state, units, time);
}

/** Moves all entries with the wall clock, so that each lasts for one window. */
export function followClockSlidingLog(state: State, us: number): void {
  logOf(state).followClock(us);
  settleEnds(state);
}

/** Returns the microseconds until the log is empty. */
export function resetAfterSlidingLog(limit: SlidingLogLimit, { numbers, at, now }: State): number {
  return numbers[at]! > 0 ? numbers[at + 1]! + limit.windowUs - now : 0;
}

/** Returns the units in the log, for a state at any time; 0 if all entries have expired. */
export function lastingSlidingLog(limit: SlidingLogLimit, { numbers, at, now }: State): number {
  return now - numbers[at + 1]! < limit.windowUs ? numbers[at]! : 0;
}

/** Returns the entries of a sliding log, the oldest first. */
export function entriesOf(state: State): [time: number, units: number][] {
  const log = logOf(state);
  return Array.from({ length: log.size }, (_, entry) => [log.timeAt(entry), log.unitsAt(entry)]);
}

function logOf({ entries, index }: State): EntryLog {
  return entries![index] as EntryLog;
}
