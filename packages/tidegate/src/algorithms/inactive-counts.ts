// Maintains the inactive counts of a key. A "count" is its state under one limit, and is "inactive" once that limit no
// longer applies. The key keeps such counts in case their limits come back, but only a few of them. Further ones are
// merged into one upper bound, so that the key can get too few units, but never too many. Lua twin: lua/counts.lua.

import { findBucketVersion, hasSamePace } from "./compare-limits.ts";
import { type CompiledLimit, isBucket, isPermits } from "./dispatch.ts";
import {
  endOf,
  type KeyMetadata,
  type LimitCount,
  type MergedCount,
  stateOfCount,
  usedOf,
} from "./state/metadata.ts";
import { levelOf, setLevel } from "./token-bucket/arithmetic.ts";

/** Maximum number of inactive counts of a key. Further ones are merged. */
const MAX_INACTIVE = 16;

/** Returns metadata with these inactive counts. If there are too many, it merges some into one upper bound. */
export function withInactive(
  metadata: KeyMetadata,
  counts: LimitCount[],
  now: number,
): KeyMetadata {
  let inactive = counts;
  let { merged } = metadata;
  while (inactive.length > MAX_INACTIVE) {
    const evicted = findNextToMerge(inactive);
    inactive = inactive.filter((count) => count !== evicted);
    merged = mergeCount(merged, evicted, now);
  }

  const inactiveUntil = Math.max(merged.until, ...inactive.map(endOf));
  return { ...metadata, inactive, merged, inactiveUntil };
}

/**
 * Charges the units that a key has taken under `limits` to the larger buckets that it had before. Otherwise those would
 * refill meanwhile, and a key that alternates between two sizes would get the refill of both.
 * @param units below 0 for a refund.
 */
export function chargeLargerBuckets(
  metadata: KeyMetadata,
  limits: readonly CompiledLimit[],
  units: number,
  now: number,
): KeyMetadata {
  const isCharged = (count: LimitCount) =>
    isLargerBucket(count.limit, limits) && endOf(count) > now;
  if (units === 0 || !metadata.inactive.some(isCharged)) return metadata;

  const counts = metadata.inactive
    .map((count) => (isCharged(count) ? withUnits(count, units, now) : count))
    .filter((count) => endOf(count) > now);
  return withInactive(metadata, counts, now);
}

/** A bucket of equal size is larger if it refills faster. */
function isLargerBucket(old: CompiledLimit, limits: readonly CompiledLimit[]): boolean {
  const present = limits[findBucketVersion(old, limits)];
  if (present === undefined) return false;
  return old.limit > present.limit || (old.limit === present.limit && !hasSamePace(old, present));
}

/** Returns a copy of a bucket's count with more or fewer units. It takes no debt, since it has allowed none of them. */
function withUnits(count: LimitCount, units: number, now: number): LimitCount {
  const { limit } = count;
  // A leaky bucket takes nothing back.
  if (!isBucket(limit) || (units < 0 && limit.algorithm === "leaky-bucket")) return count;

  const copy = { ...count, numbers: count.numbers.slice() };
  const state = stateOfCount(copy, now);
  setLevel(limit, state, Math.max(levelOf(limit, state) + units, 0));
  return copy;
}

/** Returns the count that expires first. Permits come last, because an upper bound cannot stand in for them. */
function findNextToMerge(counts: readonly LimitCount[]): LimitCount {
  const afterAnyEnd = 2 ** 53;
  const ends = counts.map((count) => (isPermits(count.limit) ? afterAnyEnd : endOf(count)));
  return counts[ends.indexOf(Math.min(...ends))]!;
}

/** Raises the upper bound `merged` so that it also covers `count`. */
function mergeCount(merged: MergedCount, count: LimitCount, now: number): MergedCount {
  return {
    units: Math.max(mergedUnitsAt(merged, now), usedOf(count, now)),
    // The units of a bucket return evenly. Others may all stay until the end.
    from: Math.max(merged.from, isBucket(count.limit) ? now : endOf(count)),
    until: Math.max(merged.until, endOf(count)),
  };
}

/** The bound is `units` until the instant `from`, and then falls evenly to 0 at `until`. */
export function mergedUnitsAt({ units, from, until }: MergedCount, now: number): number {
  if (now >= until) return 0;
  if (now <= from) return units;
  return Math.ceil(units * ((until - now) / (until - from)));
}
