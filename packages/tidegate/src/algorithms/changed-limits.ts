// Converts the state of a key when its limits change, as by an edit or another plan. The state under one limit is a
// "count". No change may hand out fresh units that the key has already used, so there are three rules:
//
// 1. A limit continues the count of its earlier version. A key has used 80 of 100 a day, and gets 150 a day: it has
//    70 left. compare-limits.ts decides which limit is an earlier version.
// 2. A count that is not replaced becomes "inactive": the key keeps it until it expires. The key gets 50 an hour
//    instead, which starts at 0. If the daily limit comes back on that day, it has its 80 again.
// 3. A key keeps at most 16 inactive counts. Further ones are merged into one upper bound, and a limit that finds no
//    count of its own starts with that.
//
// Reasons: docs/design/changed-limits.md. Lua twin: lua/changed-limits.lua.

import { moveCalendarWindow } from "./calendar-window/arithmetic.ts";
import { hasSameFamily, hasSameId, keptCounts } from "./compare-limits.ts";
import { type CompiledLimit, isBucket, isPermits, raise } from "./dispatch.ts";
import { entriesOf, fillSlidingLog } from "./sliding-log/arithmetic.ts";
import { fillSlidingWindow, newestWindow } from "./sliding-window/arithmetic.ts";
import { freshState } from "./state/key-state.ts";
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
import { countIdOf } from "./state/stored-rules.ts";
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

    // The usual case: the limit has kept its id and the format of its numbers, so they need no conversion.
    if (previous?.id === countIdOf(limit)) {
      moveInto(state, isPeek ? withCopiedEntries(previous) : previous);
      inactive.delete(previous);
      continue;
    }

    // Besides the count of its earlier version, the limit may have an inactive one from the last time it applied.
    const candidates = unexpired.filter((count) => count === previous || belongsTo(count, limit));
    if (candidates.length > 0) {
      const replaced = continueFullest(candidates, limit, state);
      for (const count of replaced) inactive.delete(count);
    } else {
      raise(limit, state, Math.min(mergedUnitsAt(metadata.merged, now), limit.limit));
    }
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

function belongsTo(count: LimitCount, limit: CompiledLimit): boolean {
  return hasSameId(count.limit, limit) && hasSameFamily(count.limit, limit);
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

  // A bucket of 50 cannot hold a count of 80. That count must stay, or each undo would hand out the difference.
  const overflows =
    isBucket(limit) && fullest.limit.rule !== limit.rule && usedOf(fullest, now) > limit.limit;
  const covered = overflows ? byUse.slice(1) : byUse;

  // A count with another id, as before the limit got a name, stays too, in case that id comes back.
  return covered.filter((count) => hasSameId(count.limit, limit));
}

/** Fills the empty state of a limit with a count, and converts that if it has another format. */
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
function mergedUnitsAt({ units, from, until }: MergedCount, now: number): number {
  if (now >= until) return 0;
  if (now <= from) return units;
  return Math.ceil(units * ((until - now) / (until - from)));
}
