// Converts the state of a key to other limits, and loses no count: docs/decisions/0049-counts-that-stay.md. Lua twin:
// lua/changed-limits.lua.

import { moveCalendarWindow } from "./calendar-window/arithmetic.ts";
import { carryUnits } from "./carried-units.ts";
import { type CompiledLimit, isPermits, raise } from "./dispatch.ts";
import {
  type Arrival,
  advanceExtras,
  endOf,
  extrasOf,
  type KeyExtras,
  type LimitCount,
  type MergedCount,
  usedOf,
} from "./extras.ts";
import { freshState, type Receipt } from "./key-state.ts";
import { arrive, catchUp } from "./returning-limits.ts";
import { mapLimits, type State } from "./state.ts";
import { countIdOf, storedIdOf } from "./stored-rules.ts";

/** Maximum number of absent counts of a key. Further ones are merged. */
const MAX_ABSENT = 16;

/**
 * Converts the states of the limits `before` to the limits `after`. A limit gets its own count back, if the key has
 * one. If the limit that it continues has more units in use, it takes over the difference. The other counts of `before`
 * become absent, except that of a calendar window that has moved: the new window has all its units.
 * @param isPeek whether `key` must stay as it is. Otherwise, do not use it afterwards.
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
  const counts = [...present, ...extras.absent.filter((count) => endOf(count) > now)];
  const continued = continuedLimits(before, after);
  const ids = after.map(countIdOf);
  const carried = freshState(after, now);
  const replaced = new Set<LimitCount>();
  const arrivals = mapLimits(after, carried, (limit, state): Arrival => {
    const ownCount = counts.find(({ id }) => id === ids[state.index]);
    const sameId = counts.filter((count) => hasSameId(count.limit, limit));
    const from = continued[state.index]!;
    const previous = present[from];
    const arrival = extras.arrivals?.[from] ?? [0, 0];
    const sources = [...new Set([sameId[0], previous])];
    const moved = sameId.find((count) => isMoved(count.limit, limit) && endOf(count) > now);
    const copied =
      sources.findLast((count) => isCopied(limit, count, ownCount, now)) ?? ownCount ?? moved;
    if (copied !== undefined) {
      state.numbers.set(copied.numbers, state.at);
      if (limit.algorithm === "calendar-window" && isMoved(copied.limit, limit)) {
        moveCalendarWindow(limit, state);
        if (sameId.includes(copied)) replaced.add(copied);
      }
      const entries = copied.entries?.[0];
      if (entries)
        state.entries![state.index] = isPeek || copied !== ownCount ? entries.copy() : entries;
    }
    if (previous && previous === ownCount) return arrival;
    const related = previous && !sameId.includes(previous) ? counts : sameId;
    const hasThird = related.length > (ownCount ? 2 : 1);
    const hasCaughtUp =
      previous && ownCount && copied === ownCount && catchUp(previous, arrival, limit, state);
    // With a third definition, it may also lack the units that were taken under that one.
    if (!hasCaughtUp || hasThird)
      for (const count of sources)
        if (count && count !== copied) carryUnits(count, limit, state, hasThird);
    if (ownCount === undefined) raise(limit, state, unitsOf(extras.merged, now));
    return arrive(limit, state);
  });
  const absent = counts.filter(
    (count) => !ids.includes(count.id) && !replaced.has(count) && endOf(count) > now,
  );
  return {
    ...carried,
    extras: withAbsent(
      { ...extras, arrivals: absent.length > 0 ? arrivals : undefined },
      absent,
      now,
    ),
  };
}

function hasSameId(a: CompiledLimit, b: CompiledLimit): boolean {
  return a.id === b.id || storedIdOf(a) === storedIdOf(b);
}

/**
 * Returns, for each limit, the index of the earlier one with its id, or -1. The id may change if the limit is the only
 * one, or if it only gets or loses its name.
 */
function continuedLimits(
  before: readonly CompiledLimit[],
  after: readonly CompiledLimit[],
): number[] {
  const isSingle = before.length === 1 && after.length === 1;
  return after.map((limit) => {
    const index = before.findIndex((old) => hasSameId(old, limit));
    if (index >= 0 || limit.isOwnRule) return index;
    return before.findIndex((old) => {
      if (old.isOwnRule || after.some((other) => hasSameId(old, other))) return false;
      const unnamed = [old, limit].filter(({ id }) => id.includes("/")).length;
      return isSingle ? unnamed > 0 : unnamed === 1 && old.rule === limit.rule;
    });
  });
}

/**
 * Converts a receipt of the limits `before` to the limits `after`. A limit gets units back only if it continues one
 * with the same rule, or with a moved billing day. Under another rule, its count may have the units of other requests
 * instead.
 */
export function carryReceipt(
  before: readonly CompiledLimit[],
  { cost, units, marks }: Receipt,
  after: readonly CompiledLimit[],
): Receipt {
  const continued = continuedLimits(before, after).map((from, index) => {
    return from >= 0 && withoutStart(before[from]!) === withoutStart(after[index]!) ? from : -1;
  });
  return {
    cost,
    units: continued.map((from) => units[from] ?? 0),
    marks: continued.map((from, index) => {
      const mark = marks[from] ?? 0;
      return mark > 0 && isMoved(before[from]!, after[index]!) ? -mark : mark;
    }),
  };
}

/**
 * Whether a limit continues with a copy of another count. One that has only got or lost its name so keeps its permits,
 * and a calendar window that has only moved keeps the ends of its units.
 */
function isCopied(
  limit: CompiledLimit,
  other: LimitCount | undefined,
  ownCount: LimitCount | undefined,
  now: number,
): boolean {
  if (other === undefined || withoutStart(other.limit) !== withoutStart(limit)) return false;
  if (isMoved(other.limit, limit) && endOf(other) <= now) return false;
  return ownCount === undefined || (isPermits(limit) && other.numbers[0]! > ownCount.numbers[0]!);
}

/** Whether both are calendar windows of the same length, with different rules. */
function isMoved(before: CompiledLimit, after: CompiledLimit): boolean {
  return before.rule !== after.rule && withoutStart(before) === withoutStart(after);
}

/** Returns the rule of a limit. Of a calendar window, only its length remains. */
function withoutStart({ rule }: CompiledLimit): string {
  return rule.replace(/^6c[wp],(\w+),[^,]*/, "$1");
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
      from: Math.max(merged.from, "periodUs" in count.limit ? now : endOf(count)),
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
