// The extras of a key: its block, the choice of its last charge, and the counts of limits that are not in force. Most
// keys have none. Lua twin: lua/extras.lua.

import { keptForPrevious } from "./calendar-window/arithmetic.ts";
import {
  type ClockStep,
  type CompiledLimit,
  followClock,
  isPermits,
  lasting,
  resetAfterUs,
} from "./dispatch.ts";
import type { State } from "./state.ts";

/** Never changed: a key gets new extras instead. All instants are in microseconds. */
export interface KeyExtras {
  /** The policy's `choice` at the last charge. */
  readonly choice: string;
  /** End of the block, and its whole length. Both are 0 without a block. */
  readonly blockedUntil: number;
  readonly blockUs: number;
  /** The count that left last comes first. */
  readonly absent: readonly LimitCount[];
  readonly merged: MergedCount;
  /** When `absent` and `merged` have all expired; 0 if there are none. */
  readonly absentUntil: number;
}

/** The state of one limit, with numbers of its own. */
export interface LimitCount {
  /** See countIdOf(). */
  readonly id: string;
  readonly limit: CompiledLimit;
  readonly numbers: Float64Array;
  readonly entries: State["entries"];
}

/** An upper bound for the absent counts that found no room: `units` until `from`, then falling to 0 at `until`. */
export interface MergedCount {
  readonly units: number;
  readonly from: number;
  readonly until: number;
}

const NO_BLOCK = { blockedUntil: 0, blockUs: 0 };
const NO_COUNTS = { absent: [], merged: { units: 0, from: 0, until: 0 }, absentUntil: 0 };
export const NO_EXTRAS: KeyExtras = { choice: "", ...NO_BLOCK, ...NO_COUNTS };

/** Sizes in memory, in bytes, as measured: of extras without their choice, and of an absent count with its limit. */
const EXTRAS_BYTES = 120;
const COUNT_BYTES = 900;

export function extrasOf({ extras }: State): KeyExtras {
  return (extras as KeyExtras | undefined) ?? NO_EXTRAS;
}

/** Returns the microseconds until a key's block ends; 0 if it is not blocked. */
export function blockedFor(keyState: State): number {
  const { blockedUntil, blockUs } = extrasOf(keyState);
  return blockUs === 0 ? 0 : Math.min(Math.max(blockedUntil - keyState.now, 0), blockUs);
}

/**
 * Returns the extras at `now`, without an expired block or expired counts; the same object if nothing has changed.
 * After a step back of the clock, a block lasts no longer than its whole length.
 */
export function advanceExtras(extras: KeyExtras, now: number): KeyExtras {
  const { blockedUntil, blockUs, absentUntil } = extras;
  let next = extras;
  if (absentUntil > 0 && absentUntil <= now) next = { ...next, ...NO_COUNTS };
  if (blockedUntil > 0 && blockedUntil <= now) return { ...next, ...NO_BLOCK };
  return blockedUntil > now + blockUs ? { ...next, blockedUntil: now + blockUs } : next;
}

/** Adapts extras to a change of the wall clock. */
export function followClockExtras(extras: KeyExtras, step: ClockStep): KeyExtras {
  const { us } = step;
  const { blockedUntil, absent, merged, absentUntil } = extras;
  for (const count of absent) followClock(count.limit, stateOfCount(count, 0), step);
  // Windows keep to the wall clock, so no end of counts moves back.
  const later = (instant: number) => instant && instant + Math.max(us, 0);
  return {
    ...extras,
    blockedUntil: blockedUntil && blockedUntil + us,
    merged: { units: merged.units, from: later(merged.from), until: later(merged.until) },
    absentUntil: later(absentUntil),
  };
}

/** Whether a key is blocked, or an absent limit has no units left or holds permits. */
export function isLimiting(extras: KeyExtras, now: number): boolean {
  if (extras.blockedUntil > now || extras.merged.until > now) return true;
  return extras.absent.some((count) => {
    const { limit } = count;
    return isPermits(limit) ? endOf(count) > now : usedOf(count, now) >= limit.limit;
  });
}

/** Size in memory, in bytes. */
export function bytesOfExtras({ choice, absent }: KeyExtras): number {
  const counts = absent.reduce((sum, { entries }) => sum + (entries?.[0]?.bytes ?? 0), 0);
  return EXTRAS_BYTES + choice.length + COUNT_BYTES * absent.length + counts;
}

export function stateOfCount({ numbers, entries }: LimitCount, now: number): State {
  return { numbers, at: 0, now, entries, index: 0 };
}

/** Returns the instant from which a count is as if never used. */
export function endOf(count: LimitCount): number {
  const state = stateOfCount(count, 0);
  return Math.max(resetAfterUs(count.limit, state), keptForPrevious(count.limit, state));
}

/** Returns the units in use that another limit can take over. Does not change the count. */
export function usedOf(count: LimitCount, now: number): number {
  return lasting(count.limit, stateOfCount({ ...count, numbers: count.numbers.slice() }, now));
}
