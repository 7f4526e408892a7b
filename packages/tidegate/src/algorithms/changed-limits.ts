// Converts the state of a key to other limits. New numbers keep the count. Another algorithm or window has a count of
// its own, and the old one stays for an undo. A bucket keeps its level, up to its new capacity.
//
// Example: a key has used 80 of 100 a day. Under 150 a day, it has 70 left. Under 50 an hour, it has all 50, and the 80
// become an absent count, which applies again if a daily limit returns before midnight.
//
// Reasons: docs/design/changed-limits.md. Lua twin: lua/changed-limits.lua.

import { moveCalendarWindow, movedMark } from "./calendar-window/arithmetic.ts";
import { type CompiledLimit, isBucket, isPermits, raise } from "./dispatch.ts";
import {
  advanceExtras,
  endOf,
  extrasOf,
  type KeyExtras,
  type LimitCount,
  type MergedCount,
  stateOfCount,
  usedOf,
} from "./extras.ts";
import { freshState, type Receipt, TAKEN_LAST } from "./key-state.ts";
import { isSameLimit, type LimitIdentity } from "./same-limit.ts";
import { entriesOf, fillSlidingLog } from "./sliding-log/arithmetic.ts";
import { fillSlidingWindow, newestWindow } from "./sliding-window/arithmetic.ts";
import { mapLimits, type State } from "./state.ts";
import { countIdOf, storedIdOf } from "./stored-rules.ts";
import { levelOf, setLevel } from "./token-bucket/arithmetic.ts";

/** Maximum number of absent counts of a key. Further ones are merged. */
const MAX_ABSENT = 16;

/**
 * Converts the states of the limits `before` to the limits `after`. A count becomes absent, unless a limit with its id
 * takes over all of it.
 * @param isPeek whether `keyState` must stay as it is. Otherwise, do not use it afterwards.
 */
export function carryOver(
  before: readonly CompiledLimit[],
  keyState: State,
  after: readonly CompiledLimit[],
  isPeek = false,
): State {
  const { now } = keyState;
  const extras = advanceExtras(extrasOf(keyState), now);
  const present = countsOf(before, keyState);
  const counts = [...present, ...extras.absent].filter((count) => endOf(count) > now);
  const absent = new Set(counts);
  const kept = keptCounts(before, after);
  const carried = freshState(after, now);
  mapLimits(after, carried, (limit, state) => {
    const previous = present[kept[state.index]!];
    if (previous?.id === countIdOf(limit)) {
      copyCount(previous, state, !isPeek);
      absent.delete(previous);
      return;
    }
    // After an undo, the limit may find an absent count too. The fullest one goes on.
    const own = counts.filter((count) => count === previous || isCountOf(count, limit));
    const [fullest] = own.sort((a, b) => usedOf(b, now) - usedOf(a, now));
    if (fullest) continueCount(fullest, limit, state);
    else raise(limit, state, Math.min(unitsOf(extras.merged, now), limit.limit));
    for (const count of own) {
      const stays =
        !hasSameId(count.limit, limit) || (count === fullest && overflows(count, limit, now));
      if (!stays) absent.delete(count);
    }
  });
  return { ...carried, extras: withAbsent(extras, [...absent], now) };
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

/** Sets the absent counts. Of too many, it merges those that expire first, and permits last. */
function withAbsent(extras: KeyExtras, absent: LimitCount[], now: number): KeyExtras {
  let { merged } = extras;
  while (absent.length > MAX_ABSENT) {
    const ends = absent.map((count) => (isPermits(count.limit) ? 2 ** 53 : endOf(count)));
    const count = absent.splice(ends.indexOf(Math.min(...ends)), 1)[0]!;
    merged = {
      units: Math.max(unitsOf(merged, now), usedOf(count, now)),
      // The units of a bucket return evenly. Others may all stay until the end.
      from: Math.max(merged.from, isBucket(count.limit) ? now : endOf(count)),
      until: Math.max(merged.until, endOf(count)),
    };
  }
  return { ...extras, absent, merged, absentUntil: Math.max(merged.until, ...absent.map(endOf)) };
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
