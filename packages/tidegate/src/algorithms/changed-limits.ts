// Converts the state of a key when its limits change, as by an edit or another plan. The state under one limit is a
// "count". A new limit continues the count of the same limit (same-limit.ts) if both are of one family, which means
// that they differ only in their numbers. Every other count becomes inactive: the key keeps it until it expires, so
// that undoing the change hands out no fresh units.
//
//   a key has used 80 of 100 a day, and gets    the limit starts with               the 80 then
//   150 a day                                   80                                  are in use
//   50 an hour: another family                  0                                   are inactive
//   the daily limit back                        its inactive count                  are in use
//   a name for the limit                        80                                  are also inactive, under the old id
//   the old id back                             the fuller of these two counts      are in use
//   a bucket of 50, if the 100 were a bucket    50                                  are also inactive
//   its 17th other limit in a row               at most the units of `merged`       may be in `merged`
//
// Reasons: docs/design/changed-limits.md. Lua twin: lua/changed-limits.lua.

import { moveCalendarWindow, movedMark } from "./calendar-window/arithmetic.ts";
import { type CompiledLimit, isBucket, isPermits, raise } from "./dispatch.ts";
import { isSameLimit, type LimitIdentity } from "./same-limit.ts";
import { entriesOf, fillSlidingLog } from "./sliding-log/arithmetic.ts";
import { fillSlidingWindow, newestWindow } from "./sliding-window/arithmetic.ts";
import { freshState, type Receipt, TAKEN_LAST } from "./state/key-state.ts";
import {
  advanceMetadata,
  endOf,
  type KeyMetadata,
  type LimitCount,
  type MergedCount,
  metadataOf,
  stateOfCount,
  usedOf,
} from "./state/metadata.ts";
import { mapLimits, type State, stateOfLimit } from "./state/state.ts";
import { countIdOf, storedIdOf } from "./state/stored-rules.ts";
import { levelOf, setLevel } from "./token-bucket/arithmetic.ts";

/** Maximum number of inactive counts of a key. Further ones are merged. */
const MAX_INACTIVE = 16;

/**
 * Converts a key's state from the limits `before` to the limits `after`. The result takes over logs and permits, so do
 * not use `keyState` afterwards. With `isPeek`, it copies them instead.
 */
export function carryOver(
  before: readonly CompiledLimit[],
  keyState: State,
  after: readonly CompiledLimit[],
  { isPeek } = { isPeek: false },
): State {
  const { now } = keyState;
  const metadata = advanceMetadata(metadataOf(keyState), now);
  const active = countsOf(before, keyState);
  const unexpired = [...active, ...metadata.inactive].filter((count) => endOf(count) > now);
  const kept = keptCounts(before, after);

  // Every count becomes inactive, unless a new limit takes its place.
  const inactive = new Set(unexpired);
  const carried = freshState(after, now);
  for (const [index, limit] of after.entries()) {
    const state = stateOfLimit(after, carried, index);
    const previous = active[kept[index]!];

    // The usual case: the stored numbers mean the same under the new limit.
    if (previous?.id === countIdOf(limit)) {
      moveInto(state, isPeek ? withCopiedEntries(previous) : previous);
      inactive.delete(previous);
      continue;
    }

    const candidates = unexpired.filter((count) => count === previous || isCountOf(count, limit));
    if (candidates.length === 0) {
      // The limit may have had a count that was merged, so it starts with the upper bound of those.
      raise(limit, state, Math.min(mergedUnitsAt(metadata.merged, now), limit.limit));
      continue;
    }

    const replaced = continueFullest(candidates, limit, state);
    for (const count of replaced) inactive.delete(count);
  }
  return { ...carried, metadata: withInactive(metadata, [...inactive], now) };
}

/** Splits the state of a key into one count for each limit. They have their own numbers, but share the entries. */
export function countsOf(limits: readonly CompiledLimit[], keyState: State): LimitCount[] {
  return mapLimits(limits, keyState, (limit, { numbers, at, entries, index }) => {
    const ownEntries = entries?.[index];
    return {
      id: countIdOf(limit),
      limit,
      numbers: numbers.slice(at, at + limit.width),
      entries: ownEntries === undefined ? undefined : [ownEntries],
    };
  });
}

/** Returns, for each limit of `after`, the index of the limit of `before` whose count it keeps, or -1. */
export function keptCounts(
  before: readonly CompiledLimit[],
  after: readonly CompiledLimit[],
): number[] {
  const change = { before: before.map(identityOf), after: after.map(identityOf) };
  return change.after.map((next, index) => {
    const from = change.before.findIndex((old) => isSameLimit(old, next, change));
    const isKept = from >= 0 && familyOf(before[from]!) === familyOf(after[index]!);
    return isKept ? from : -1;
  });
}

function identityOf(limit: CompiledLimit): LimitIdentity {
  // The limits of a state all count one unit, so only permits need to be told apart.
  const unit = isPermits(limit) ? "permits" : "";
  return { id: storedIdOf(limit), unit, period: paceOf(limit), isOwnRule: limit.isOwnRule };
}

/** Returns a string that is equal for limits that can share a count. */
function familyOf(limit: CompiledLimit): string {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return "bucket";
    // A small sliding window is counted as a log.
    case "sliding-window":
    case "sliding-log":
      return `sliding ${limit.windowUs}`;
    case "calendar-window":
      return limit.period;
    default:
      return limit.rule;
  }
}

/** Returns a string that is equal for limits whose units return in the same time. */
function paceOf(limit: CompiledLimit): string {
  // A store has the rate of a bucket, but not the period in which it was written.
  return isBucket(limit) ? `${limit.units}/${limit.periodUs}` : familyOf(limit);
}

function isCountOf(count: LimitCount, limit: CompiledLimit): boolean {
  return hasSameId(count.limit, limit) && familyOf(count.limit) === familyOf(limit);
}

function hasSameId(a: CompiledLimit, b: CompiledLimit): boolean {
  return a.id === b.id || storedIdOf(a) === storedIdOf(b);
}

/**
 * Fills the empty state of a limit with the fullest of `counts`, of which there must be at least one.
 * @returns the counts that the new state replaces, because no undo will need them.
 */
function continueFullest(counts: LimitCount[], limit: CompiledLimit, state: State): LimitCount[] {
  const { now } = state;
  const byUse = counts.toSorted((a, b) => usedOf(b, now) - usedOf(a, now));
  const fullest = byUse[0]!;
  continueCount(fullest, limit, state);

  // A smaller bucket cannot hold the whole count. That count must stay, or each undo would hand out the difference.
  const overflows =
    isBucket(limit) && fullest.limit.rule !== limit.rule && usedOf(fullest, now) > limit.limit;
  const covered = overflows ? byUse.slice(1) : byUse;
  return covered.filter((count) => hasSameId(count.limit, limit));
}

/** Fills the empty state of a limit with a count of its family. */
function continueCount(count: LimitCount, limit: CompiledLimit, state: State): void {
  const old = count.limit;
  const oldState = stateOfCount(count, state.now);
  if (old.rule === limit.rule) {
    moveInto(state, withCopiedEntries(count));
  } else if (isBucket(old) && isBucket(limit)) {
    setLevel(limit, state, levelOf(old, oldState));
  } else if (limit.algorithm === "sliding-window") {
    fillSlidingWindow(limit, state, entriesOf(oldState));
  } else if (limit.algorithm === "sliding-log") {
    fillSlidingLog(limit, state, newestWindow(oldState));
  } else if (limit.algorithm === "calendar-window") {
    moveInto(state, count);
    moveCalendarWindow(limit, state);
  }
}

/** Copies the numbers of a count into a state, and hands over its log or permits. */
function moveInto(state: State, count: LimitCount): void {
  state.numbers.set(count.numbers, state.at);
  const entries = count.entries?.[0];
  if (entries !== undefined) state.entries![state.index] = entries;
}

function withCopiedEntries(count: LimitCount): LimitCount {
  const entries = count.entries?.[0];
  return entries === undefined ? count : { ...count, entries: [entries.copy()] };
}

/** Returns metadata with these inactive counts. If there are too many, it merges some into one upper bound. */
function withInactive(metadata: KeyMetadata, counts: LimitCount[], now: number): KeyMetadata {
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

/** Returns the count that expires first. Permits come last, because an upper bound cannot stand in for them. */
function findNextToMerge(counts: readonly LimitCount[]): LimitCount {
  const ends = counts.map((count) => (isPermits(count.limit) ? 2 ** 53 : endOf(count)));
  return counts[ends.indexOf(Math.min(...ends))]!;
}

function mergeCount(merged: MergedCount, count: LimitCount, now: number): MergedCount {
  return {
    units: Math.max(mergedUnitsAt(merged, now), usedOf(count, now)),
    // The units of a bucket return evenly. Others may all stay until the end.
    from: Math.max(merged.from, isBucket(count.limit) ? now : endOf(count)),
    until: Math.max(merged.until, endOf(count)),
  };
}

function mergedUnitsAt({ units, from, until }: MergedCount, now: number): number {
  if (now >= until) return 0;
  if (now <= from) return units;
  return Math.ceil(units * ((until - now) / (until - from)));
}

/**
 * Converts a receipt, the record by which units are given back, from the limits `before` to the limits `after`. Only a
 * limit that has kept its count gets units back.
 */
export function carryReceipt(
  before: readonly CompiledLimit[],
  { cost, units, marks }: Receipt,
  after: readonly CompiledLimit[],
): Receipt {
  const kept = keptCounts(before, after);
  return {
    cost,
    units: kept.map((from) => units[from] ?? 0),
    marks: kept.map((from, index) =>
      from < 0 ? 0 : carryMark(before[from]!, marks[from]!, after[index]!),
    ),
  };
}

function carryMark(old: CompiledLimit, mark: number, limit: CompiledLimit): number {
  // The mark of a bucket is the instant by which its units return, so it is void at another rate.
  if (paceOf(old) !== paceOf(limit)) return TAKEN_LAST;

  const isMovedCalendar = limit.algorithm === "calendar-window" && old.rule !== limit.rule;
  return isMovedCalendar ? movedMark(mark) : mark;
}

/** Whether a state means the same under both lists, so that it needs no conversion. */
export function sameRules(a: readonly CompiledLimit[], b: readonly CompiledLimit[]): boolean {
  if (a === b) return true;
  return a.length === b.length && a.every((limit, index) => isSameRule(limit, b[index]!));
}

function isSameRule(a: CompiledLimit, b: CompiledLimit): boolean {
  return a.rule === b.rule && a.isOwnRule === b.isOwnRule && hasSameId(a, b);
}

/** Whether both lists decide alike on any state. */
export function sameLimits(a: readonly CompiledLimit[], b: readonly CompiledLimit[]): boolean {
  if (!sameRules(a, b)) return false;
  return a.every(({ limit, soft }, index) => limit === b[index]!.limit && soft === b[index]!.soft);
}
