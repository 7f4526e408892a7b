// Converts the state of a key to other limits. A limit continues the count of the same limit (same-limit.ts), if both
// are of one family. Every other count becomes inactive: it stays until it expires, for an undo of the change.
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
import { mapLimits, type State } from "./state/state.ts";
import { countIdOf, storedIdOf } from "./state/stored-rules.ts";
import { levelOf, setLevel } from "./token-bucket/arithmetic.ts";

/** Maximum number of inactive counts of a key. Further ones are merged. */
const MAX_INACTIVE = 16;

/** Converts a key's state from the limits `before` to the limits `after`. Do not use `keyState` afterwards. */
export function carryOver(
  before: readonly CompiledLimit[],
  keyState: State,
  after: readonly CompiledLimit[],
  { isPeek } = { isPeek: false },
): State {
  const { now } = keyState;
  const metadata = advanceMetadata(metadataOf(keyState), now);
  const active = countsOf(before, keyState);
  const counts = [...active, ...metadata.inactive].filter((count) => endOf(count) > now);
  const inactive = new Set(counts);
  const kept = keptCounts(before, after);
  const carried = freshState(after, now);
  mapLimits(after, carried, (limit, state) => {
    const previous = active[kept[state.index]!];
    // The usual case: the stored numbers mean the same under the new limit.
    if (previous?.id === countIdOf(limit)) {
      copyCount(previous, state, !isPeek);
      inactive.delete(previous);
      return;
    }
    const candidates = counts.filter((count) => count === previous || isCountOf(count, limit));
    if (candidates.length === 0)
      raise(limit, state, Math.min(unitsOf(metadata.merged, now), limit.limit));
    else
      for (const replaced of continueFullest(candidates, limit, state)) inactive.delete(replaced);
  });
  return { ...carried, metadata: withInactive(metadata, [...inactive], now) };
}

/** Fills the empty state of a limit with the fullest of its counts. Returns the counts that no undo will need. */
function continueFullest(counts: LimitCount[], limit: CompiledLimit, state: State): LimitCount[] {
  const { now } = state;
  const [fullest, ...others] = counts.sort((a, b) => usedOf(b, now) - usedOf(a, now));
  continueCount(fullest!, limit, state);
  const covered = overflows(fullest!, limit, now) ? others : counts;
  return covered.filter((count) => hasSameId(count.limit, limit));
}

/** Limits of one family differ only in their numbers, so they can share a count. */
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

function isCountOf(count: LimitCount, limit: CompiledLimit): boolean {
  return hasSameId(count.limit, limit) && familyOf(count.limit) === familyOf(limit);
}

/** Whether a new bucket is too small for a count. If that did not stay, each undo would hand out the difference. */
function overflows(count: LimitCount, limit: CompiledLimit, now: number): boolean {
  return isBucket(limit) && count.limit.rule !== limit.rule && usedOf(count, now) > limit.limit;
}

/** Fills the empty state of a limit with a count of its family. */
function continueCount(count: LimitCount, limit: CompiledLimit, state: State): void {
  const old = count.limit;
  const oldState = stateOfCount(count, state.now);
  if (old.rule === limit.rule) copyCount(count, state);
  else if (isBucket(old) && isBucket(limit)) setLevel(limit, state, levelOf(old, oldState));
  else if (limit.algorithm === "sliding-window")
    fillSlidingWindow(limit, state, entriesOf(oldState));
  else if (limit.algorithm === "sliding-log") fillSlidingLog(limit, state, newestWindow(oldState));
  else if (limit.algorithm === "calendar-window") {
    copyCount(count, state);
    moveCalendarWindow(limit, state);
  }
}

function copyCount(count: LimitCount, state: State, takesEntries = false): void {
  state.numbers.set(count.numbers, state.at);
  const [entries] = count.entries ?? [];
  if (entries) state.entries![state.index] = takesEntries ? entries : entries.copy();
}

function hasSameId(a: CompiledLimit, b: CompiledLimit): boolean {
  return a.id === b.id || storedIdOf(a) === storedIdOf(b);
}

/** Equal for limits whose units return in the same time. A store has a bucket's rate, but not its written period. */
function paceOf(limit: CompiledLimit): string {
  return isBucket(limit) ? `${limit.units}/${limit.periodUs}` : familyOf(limit);
}

/** The limits of a state all have one unit, so only permits differ. */
function identityOf(limit: CompiledLimit): LimitIdentity {
  const unit = isPermits(limit) ? "permits" : "";
  return { id: storedIdOf(limit), unit, period: paceOf(limit), isOwnRule: limit.isOwnRule };
}

/** Returns, for each limit, the index of the earlier one whose count it keeps, or -1. */
export function keptCounts(
  before: readonly CompiledLimit[],
  after: readonly CompiledLimit[],
): number[] {
  const change = { before: before.map(identityOf), after: after.map(identityOf) };
  return change.after.map((next, index) => {
    const from = change.before.findIndex((old) => isSameLimit(old, next, change));
    return from >= 0 && familyOf(before[from]!) === familyOf(after[index]!) ? from : -1;
  });
}

/** Converts a receipt of the limits `before` to the limits `after`. Only those that kept a count get units back. */
export function carryReceipt(
  before: readonly CompiledLimit[],
  { cost, units, marks }: Receipt,
  after: readonly CompiledLimit[],
): Receipt {
  const kept = keptCounts(before, after);
  return {
    cost,
    units: kept.map((from) => units[from] ?? 0),
    marks: kept.map((from, index) => {
      return from < 0 ? 0 : carryMark(before[from]!, marks[from]!, after[index]!);
    }),
  };
}

function carryMark(old: CompiledLimit, mark: number, limit: CompiledLimit): number {
  // The mark of a bucket is the instant by which its units return, so it is void at another rate.
  if (paceOf(old) !== paceOf(limit)) return TAKEN_LAST;
  return limit.algorithm === "calendar-window" && old.rule !== limit.rule ? movedMark(mark) : mark;
}

export function countsOf(limits: readonly CompiledLimit[], keyState: State): LimitCount[] {
  return mapLimits(limits, keyState, (limit, { numbers, at, entries, index }) => ({
    id: countIdOf(limit),
    limit,
    numbers: numbers.slice(at, at + limit.width),
    entries: entries?.[index] && [entries[index]],
  }));
}

/** Sets the inactive counts. Of too many, it merges those that expire first, and permits last. */
function withInactive(metadata: KeyMetadata, inactive: LimitCount[], now: number): KeyMetadata {
  let { merged } = metadata;
  while (inactive.length > MAX_INACTIVE) {
    const ends = inactive.map((count) => (isPermits(count.limit) ? 2 ** 53 : endOf(count)));
    const count = inactive.splice(ends.indexOf(Math.min(...ends)), 1)[0]!;
    merged = {
      units: Math.max(unitsOf(merged, now), usedOf(count, now)),
      // The units of a bucket return evenly. Others may all stay until the end.
      from: Math.max(merged.from, isBucket(count.limit) ? now : endOf(count)),
      until: Math.max(merged.until, endOf(count)),
    };
  }
  return {
    ...metadata,
    inactive,
    merged,
    inactiveUntil: Math.max(merged.until, ...inactive.map(endOf)),
  };
}

function unitsOf({ units, from, until }: MergedCount, now: number): number {
  if (now >= until) return 0;
  return now <= from ? units : Math.ceil(units * ((until - now) / (until - from)));
}

/** Whether the numbers of a state have the same meaning under both. */
export function sameRules(a: readonly CompiledLimit[], b: readonly CompiledLimit[]): boolean {
  if (a === b) return true;
  return (
    a.length === b.length &&
    a.every(
      (limit, index) =>
        limit.rule === b[index]!.rule &&
        limit.isOwnRule === b[index]!.isOwnRule &&
        hasSameId(limit, b[index]!),
    )
  );
}

/** Whether both decide alike on any state. */
export function sameLimits(a: readonly CompiledLimit[], b: readonly CompiledLimit[]): boolean {
  return (
    sameRules(a, b) &&
    a.every(({ limit, soft }, index) => {
      return limit === b[index]!.limit && soft === b[index]!.soft;
    })
  );
}
