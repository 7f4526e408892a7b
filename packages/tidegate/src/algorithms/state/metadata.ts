// The metadata of a key: its block, the choice of its last charge, and the counts of limits that are not in force. Most
// keys have none. Lua twin: lua/metadata.lua.

import { keptForPrevious } from "../calendar-window/arithmetic.ts";
import {
  type ClockStep,
  type CompiledLimit,
  followClock,
  isPermits,
  lasting,
  resetAfterUs,
} from "../dispatch.ts";
import type { State } from "./state.ts";

/** Never changed: a key gets new metadata instead. All instants are in microseconds. */
export interface KeyMetadata {
  /** The policy's `choice` at the last charge. */
  readonly choice: string;
  /** End of the block, and its whole length. Both are 0 without a block. */
  readonly blockedUntil: number;
  readonly blockUs: number;
  /** The count that left last comes first. */
  readonly inactive: readonly LimitCount[];
  readonly merged: MergedCount;
  /** When `inactive` and `merged` have all expired; 0 if there are none. */
  readonly inactiveUntil: number;
}

/** The state of one limit, with numbers of its own. */
export interface LimitCount {
  /** See countIdOf(). */
  readonly id: string;
  readonly limit: CompiledLimit;
  readonly numbers: Float64Array;
  readonly entries: State["entries"];
}

/** An upper bound for the inactive counts that found no room: `units` until `from`, then falling to 0 at `until`. */
export interface MergedCount {
  readonly units: number;
  readonly from: number;
  readonly until: number;
}

const NO_BLOCK = { blockedUntil: 0, blockUs: 0 };
const NO_COUNTS = { inactive: [], merged: { units: 0, from: 0, until: 0 }, inactiveUntil: 0 };
export const NO_METADATA: KeyMetadata = { choice: "", ...NO_BLOCK, ...NO_COUNTS };

/** Sizes in memory, in bytes, as measured: of metadata without its choice, and of an inactive count with its limit. */
const METADATA_BYTES = 120;
const COUNT_BYTES = 900;

export function metadataOf({ metadata }: State): KeyMetadata {
  return (metadata as KeyMetadata | undefined) ?? NO_METADATA;
}

/** Returns the microseconds until a key's block ends; 0 if it is not blocked. */
export function blockedFor(keyState: State): number {
  const { blockedUntil, blockUs } = metadataOf(keyState);
  return blockUs === 0 ? 0 : Math.min(Math.max(blockedUntil - keyState.now, 0), blockUs);
}

/**
 * Returns the metadata at `now`, without an expired block or expired counts; the same object if nothing has changed.
 * After a step back of the clock, a block lasts no longer than its whole length.
 */
export function advanceMetadata(metadata: KeyMetadata, now: number): KeyMetadata {
  const { blockedUntil, blockUs, inactiveUntil } = metadata;
  let next = metadata;
  if (inactiveUntil > 0 && inactiveUntil <= now) next = { ...next, ...NO_COUNTS };
  if (blockedUntil > 0 && blockedUntil <= now) return { ...next, ...NO_BLOCK };
  return blockedUntil > now + blockUs ? { ...next, blockedUntil: now + blockUs } : next;
}

/** Adapts metadata to a change of the wall clock. */
export function followClockMetadata(metadata: KeyMetadata, step: ClockStep): KeyMetadata {
  const { us } = step;
  const { blockedUntil, inactive, merged, inactiveUntil } = metadata;
  for (const count of inactive) followClock(count.limit, stateOfCount(count, 0), step);
  // Windows keep to the wall clock, so no end of counts moves back.
  const later = (instant: number) => instant && instant + Math.max(us, 0);
  return {
    ...metadata,
    blockedUntil: blockedUntil && blockedUntil + us,
    merged: { units: merged.units, from: later(merged.from), until: later(merged.until) },
    inactiveUntil: later(inactiveUntil),
  };
}

/** Whether a key is blocked, or an inactive limit has no units left or holds permits. */
export function isLimiting(metadata: KeyMetadata, now: number): boolean {
  if (metadata.blockedUntil > now || metadata.merged.until > now) return true;
  return metadata.inactive.some((count) => {
    const { limit } = count;
    return isPermits(limit) ? endOf(count) > now : usedOf(count, now) >= limit.limit;
  });
}

/** Size in memory, in bytes. */
export function bytesOfMetadata({ choice, inactive }: KeyMetadata): number {
  const counts = inactive.reduce((sum, { entries }) => sum + (entries?.[0]?.bytes ?? 0), 0);
  return METADATA_BYTES + choice.length + COUNT_BYTES * inactive.length + counts;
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
