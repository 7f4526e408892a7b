// Compares compiled limits, to find out what happens to a key's counts when its limits change. Two limits can be alike
// in three ways, each stricter than the one before. Lua twin: lua/same-limit.lua.
//
//   alike in   meaning                                          example
//   family     a count can be converted from one to the other   any two buckets
//   pace       their units also return in the same time         buckets of 50 and of 100, both refilled at 10/s
//   rule       a count means the same, without a conversion     fixed windows of 50 and of 100 a minute
//
// A count is the state of one key under one limit. Apart from these three, each limit has an id: its name, or else
// its unit and period, such as "/1m".

import { type CompiledLimit, isBucket, isPermits } from "./dispatch.ts";
import { isSameLimit, type LimitIdentity } from "./same-limit.ts";
import { storedIdOf } from "./state/stored-rules.ts";

/**
 * Returns, for each limit of `after`, the index of the limit of `before` whose count it keeps, or -1. That is its
 * earlier version, which same-limit.ts recognises, provided that both are of one family.
 */
export function keptCounts(
  before: readonly CompiledLimit[],
  after: readonly CompiledLimit[],
): number[] {
  const change = { before: before.map(identityOf), after: after.map(identityOf) };
  return change.after.map((next, index) => {
    const from = change.before.findIndex((old) => isSameLimit(old, next, change));
    const isKept = from >= 0 && hasSameFamily(before[from]!, after[index]!);
    return isKept ? from : -1;
  });
}

/**
 * Returns the index of the bucket in `limits` that is another version of the bucket `old`, or -1. It must not refill
 * faster: `old` could then never work off the units that it allows.
 */
export function findBucketVersion(old: CompiledLimit, limits: readonly CompiledLimit[]): number {
  if (!isBucket(old)) return -1;

  const index = keptCounts([old], limits).indexOf(0);
  const present = limits[index];
  const keepsUp =
    present !== undefined &&
    isBucket(present) &&
    old.units / old.periodUs >= present.units / present.periodUs;
  return keepsUp ? index : -1;
}

function identityOf(limit: CompiledLimit): LimitIdentity {
  // The limits of a state all count one unit, so only permits need to be told apart.
  const unit = isPermits(limit) ? "permits" : "";
  return { id: storedIdOf(limit), unit, period: paceOf(limit), isOwnRule: limit.isOwnRule };
}

/** Compares two ids without their units, because a limit that was read from a store has none in its id. */
export function hasSameId(a: CompiledLimit, b: CompiledLimit): boolean {
  return a.id === b.id || storedIdOf(a) === storedIdOf(b);
}

export function hasSameFamily(a: CompiledLimit, b: CompiledLimit): boolean {
  return familyOf(a) === familyOf(b);
}

function familyOf(limit: CompiledLimit): string {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return "bucket";
    case "sliding-window":
    case "sliding-log":
      return `sliding ${limit.windowUs}`;
    case "calendar-window":
      return limit.period;
    default:
      return limit.rule;
  }
}

export function hasSamePace(a: CompiledLimit, b: CompiledLimit): boolean {
  return paceOf(a) === paceOf(b);
}

function paceOf(limit: CompiledLimit): string {
  // A store has the rate of a bucket, but not the period in which it was written.
  return isBucket(limit) ? `${limit.units}/${limit.periodUs}` : familyOf(limit);
}

/** Whether a key's state means the same under both lists, so that it needs no conversion. */
export function sameRules(a: readonly CompiledLimit[], b: readonly CompiledLimit[]): boolean {
  if (a === b) return true;
  return a.length === b.length && a.every((limit, index) => needsNoConversion(limit, b[index]!));
}

function needsNoConversion(a: CompiledLimit, b: CompiledLimit): boolean {
  return a.rule === b.rule && a.isOwnRule === b.isOwnRule && hasSameId(a, b);
}

/** Like sameRules(), but the sizes and `soft` must match too. Both lists then decide alike on any state. */
export function sameLimits(a: readonly CompiledLimit[], b: readonly CompiledLimit[]): boolean {
  if (!sameRules(a, b)) return false;
  return a.every(({ limit, soft }, index) => limit === b[index]!.limit && soft === b[index]!.soft);
}
