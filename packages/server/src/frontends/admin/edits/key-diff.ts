// The rules by which a batch of overrides changes one key. A billing system sends all that a customer should have, so
// an item replaces the limits that its author gave before. Another author's, or a block, need a review.

import { isDeepStrictEqual } from "node:util";
import {
  type Cell,
  type Change,
  cellNameOf,
  groupOf,
  type SettingGroup,
  type SettingValue,
  untilOf,
} from "tidegate-control";
import type { Authorship } from "../../../node/changes/edits.ts";
import { findDisplaced, findMoved } from "./setting-edits.ts";

/** What a key has now, and who wants to change it. */
export interface KeyState {
  readonly cells: readonly Cell[];
  readonly inFile: readonly SettingValue[];
  /** Where those values are written. */
  readonly source: "code" | "file";
  readonly by: Authorship & { readonly revision: number | undefined };
}

export interface KeyDiff {
  readonly set?: readonly SettingValue[];
  readonly removed?: readonly Cell[];
  /** Why the key keeps its override against the request, such as "is from the code". */
  readonly conflict?: string | undefined;
}

/** @param values those of one item, so they have the same end. If that has passed, they are removed instead. */
export function diffOverride(
  values: readonly SettingValue[],
  key: KeyState,
  nowMs: number,
): KeyDiff {
  const hasEnded = untilOf(values[0]!) <= nowMs;
  const moved = findMoved(key.cells, values);
  const groups = Map.groupBy(values, groupOf);
  const isPlanAlone = !groups.has("limits") && !groups.has("block");

  const [plan] = groups.get("plan") ?? [];
  const trial = plan && !hasEnded ? findOtherAuthorsTrial(plan, key) : undefined;
  if (trial !== undefined) return needsReview(describeChange(trial.change));

  const diffs = Array.from(groups, ([group, wanted]): KeyDiff => {
    if (group === "limits" || group === "block")
      return diffLimitsOrBlock(wanted, key, { hasEnded, moved });
    if (hasEnded)
      return group === "plan" ? endPlan(plan!, key, isPlanAlone) : { removed: cellsIn(key, group) };

    // A plan alone also ends the author's own limits, unless they last longer.
    const { set = [], removed = [] } = assign(wanted[0]!, key, moved);
    const ownLimits = group === "plan" && isPlanAlone ? findOwnLimits(key) : [];
    return { set, removed: [...removed, ...ownLimits.filter((cell) => !outlasts(cell, plan!))] };
  });
  return {
    set: diffs.flatMap(({ set = [] }) => set),
    removed: diffs.flatMap(({ removed = [] }) => removed),
    conflict: diffs.find(({ conflict }) => conflict !== undefined)?.conflict,
  };
}

/** Limits replace those of the same author, or cover them if those last longer. A block touches only another block. */
function diffLimitsOrBlock(
  wanted: readonly SettingValue[],
  key: KeyState,
  { hasEnded, moved }: { hasEnded: boolean; moved: readonly Cell[] },
): KeyDiff {
  const group = groupOf(wanted[0]!);
  const rivals = cellsIn(key, group).filter(({ value }) => value.blocked !== false);
  const isLifted = cellsIn(key, group).length > rivals.length;
  const written = isLifted ? [] : key.inFile.filter((value) => groupOf(value) === group);
  const own = rivals.filter((cell) => isOwn(cell, key));

  const current = rivals.length > 0 ? rivals.map(({ value }) => withoutFlags(value)) : written;
  const set = wanted.filter((value) => !current.some((other) => isDeepStrictEqual(other, value)));
  const names = wanted.map(cellNameOf);
  const displaced = [...moved, ...findDisplaced(rivals, wanted)];
  const removed = rivals.filter(
    (cell) =>
      !names.includes(cellNameOf(cell.value)) &&
      (displaced.includes(cell) || (own.includes(cell) && !outlasts(cell, wanted[0]!))),
  );
  if (hasEnded ? rivals.length === 0 : set.length + removed.length === 0) return {};

  if (key.by.revision === undefined) {
    const overwritten = rivals.filter(({ value }) =>
      set.map(cellNameOf).includes(cellNameOf(value)),
    );
    const touched = hasEnded ? [] : [...overwritten, ...removed];
    const foreign = own.length === 0 ? rivals[0] : touched.find((cell) => !own.includes(cell));
    if (foreign !== undefined) return needsReview(describeChange(foreign.change));
    if (rivals.length === 0 && written.length > 0) return needsReview(describeSource(key));
  }
  if (hasEnded) return { removed: own.length > 0 ? own : rivals };

  // The file's values are no cells, so an item that differs from them needs all of its own.
  return { set: rivals.length > 0 ? set : wanted, removed };
}

/** Returns another author's temporary plan, if a new one would replace it without a review. */
function findOtherAuthorsTrial(plan: SettingValue, key: KeyState): Cell | undefined {
  if (plan.until === undefined || key.by.revision !== undefined) return undefined;
  const trial = cellsIn(key, "plan").find(({ value }) => value.until !== undefined);
  return trial && !isOwn(trial, key) && !isDeepStrictEqual(trial.value, plan) ? trial : undefined;
}

/** Gives the key a plan or a billing day. A standing one ends the author's own trial, but not somebody else's. */
function assign(value: SettingValue, key: KeyState, moved: readonly Cell[]): KeyDiff {
  const rivals = cellsIn(key, groupOf(value));
  const removed = rivals.filter((cell) => {
    if (cellNameOf(cell.value) === cellNameOf(value)) return false;
    return value.until === undefined ? isOwn(cell, key) : moved.includes(cell);
  });

  const current = rivals.length > 0 ? rivals.map((cell) => cell.value) : key.inFile;
  const isSet = current.some((other) => isDeepStrictEqual(other, value));
  return { set: isSet ? [] : [value], removed };
}

/** A plan that has ended counts as a removal. Beside limits, it may have been a trial, so it goes only with them. */
function endPlan({ plan }: SettingValue, key: KeyState, isAlone: boolean): KeyDiff {
  if (isAlone)
    return remove(
      key,
      ["plan"],
      key.inFile.some((value) => value.plan),
    );
  if (findOwnLimits(key).length === 0) return {};
  return { removed: key.cells.filter(({ value }) => value.plan === plan) };
}

/** Removes all that a billing system has given the key, including its billing days. */
export function diffKeyRemoval(key: KeyState): KeyDiff {
  const isLifted = key.cells.some(({ value }) => value.blocked === false);
  return remove(
    key,
    ["plan", "billingDay"],
    key.inFile.some(({ blocked }) => !(blocked && isLifted)),
  );
}

/** Removes some groups, and the limits that this author gave the key. */
function remove(key: KeyState, groups: readonly SettingGroup[], isInFile: boolean): KeyDiff {
  const removed = [...findOwnLimits(key), ...groups.flatMap((group) => cellsIn(key, group))];
  if (!isInFile) return { removed };
  return {
    removed,
    conflict: `${describeSource(key)}, and stays until you edit the ${key.source}`,
  };
}

function cellsIn({ cells }: KeyState, group: SettingGroup): Cell[] {
  return cells.filter(({ value }) => groupOf(value) === group);
}

function findOwnLimits(key: KeyState): Cell[] {
  return cellsIn(key, "limits").filter((cell) => isOwn(cell, key));
}

/** Authors may replace their own values without a review, but never a block. */
function isOwn({ change, value }: Cell, { by }: KeyState): boolean {
  return change.author === by.author && change.caller === by.caller && !value.blocked;
}

/** No request has the flags of version 0.2, so they must not make an unchanged item look new. */
function withoutFlags({ blocksAll: _, hidesWritten: __, ...value }: SettingValue): SettingValue {
  return value;
}

function outlasts(cell: Cell, value: SettingValue): boolean {
  return untilOf(cell.value) > untilOf(value);
}

function needsReview(origin: string): KeyDiff {
  return { conflict: `${origin}. To replace it, review it and pass its revision` };
}

function describeChange({ author, summary, reason }: Change): string {
  return `was set by ${author}: ${summary} (${reason})`;
}

function describeSource({ source }: KeyState): string {
  return `is from the ${source === "code" ? "code" : "configuration file"}`;
}
