// The changes of one key that still decide a cell, oldest first. For each cell, the last change that writes it wins.
// So the result does not depend on the order of their arrival, and a partition cannot erase another setting.
//
// A change from before version 0.4 has no `cells`. It ends all earlier changes that have its kind and its slot.

import { toMs } from "../base/dates.ts";
import { type Change, inOrder } from "./change.ts";
import { untilOf } from "./definitions.ts";
import { byPrecedence, type Cell, cellsWrittenBy } from "./settings.ts";

/** Returns the list with one more change, and without those that no longer decide anything. */
export function addKeyChange(changes: readonly Change[], added: Change): readonly Change[] {
  const all = [...changes, added].sort(inOrder);
  return all.filter((change, index) => {
    const later = all.slice(index + 1);
    if (change.cells === undefined) return !later.some((other) => endsSlot(other, change));
    return Object.keys(cellsWrittenBy(change)).some(
      (name) => !later.some((other) => writes(other, name)),
    );
  });
}

/** Returns the cells whose values have not ended, in the order of their precedence. */
export function listCells(changes: readonly Change[], nowMs: number): Cell[] {
  const cells = changes
    .flatMap((_, index) => cellsDecidedBy(changes, index))
    .filter(({ value }) => untilOf(value) > nowMs)
    .sort(byPrecedence);

  // Version 0.2 has stored some plans in one override with limits. Such a plan hides those that were stored alone.
  const isOldPlan = ({ change, value }: Cell, kind: Change["kind"]) =>
    change.cells === undefined && change.kind === kind && value.plan !== undefined;
  const hidesPlans =
    cells.some((cell) => isOldPlan(cell, "override")) &&
    !cells.some(({ change }) => change.withPlan);
  return hidesPlans ? cells.filter((cell) => !isOldPlan(cell, "plan")) : cells;
}

/**
 * Returns the time from which the log may drop a change of the list. Suppose that #1 has set a plan and a block, and #2
 * has removed the block. #1 stays for its plan, so #2 must stay as well, or the block would return.
 */
export function findObsoleteMs(changes: readonly Change[], change: Change): number {
  const times: number[] = [];
  for (const [index, later] of changes.slice(0, changes.indexOf(change) + 1).entries()) {
    const ends = cellsDecidedBy(changes, index).map(({ value }) => untilOf(value));
    const covered = times.filter((_, earlier) => covers(later, changes[earlier]!));
    times.push(Math.max(toMs(later.at), ...ends, ...covered));
  }
  return times.at(-1)!;
}

function covers(later: Change, earlier: Change): boolean {
  const names = Object.keys(cellsWrittenBy(earlier));
  return endsSlot(later, earlier) || names.some((name) => writes(later, name));
}

function cellsDecidedBy(changes: readonly Change[], index: number): Cell[] {
  const change = changes[index]!;
  const later = changes.slice(index + 1);
  if (later.some((other) => endsSlot(other, change))) return [];

  return Object.entries(cellsWrittenBy(change)).flatMap(([name, value]) =>
    value === null || later.some((other) => writes(other, name)) ? [] : { name, value, change },
  );
}

function writes(change: Change, name: string): boolean {
  return change.cells !== undefined && Object.hasOwn(cellsWrittenBy(change), name);
}

function endsSlot(later: Change, earlier: Change): boolean {
  return later.cells === undefined && later.kind === earlier.kind && later.slot === earlier.slot;
}
