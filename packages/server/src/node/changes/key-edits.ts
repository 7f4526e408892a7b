// Turns an edit of a key's settings into one change. However many cells it writes, they apply and are undone together.

import { isDeepStrictEqual } from "node:util";
import {
  type Cell,
  type Cells,
  type Change,
  type ChangeLog,
  cellNameOf,
  defineOverride,
  digestOf,
  groupOf,
  joinCells,
  joinValues,
  type LivePolicies,
  type SettingValue,
  settingOf,
} from "tidegate-control";
import { findAdded, findSettingsCaveat } from "./caveats.ts";
import { unseenChange } from "./change-errors.ts";
import { summarizeCells } from "./change-summary.ts";

export interface KeyEdit extends Pick<Change, "policy" | "undoes" | "fileDigest"> {
  readonly key: string;
  readonly cells: Cells;
  /** The revision of the log that the admin has seen. The edit must not overwrite a later change of its cells. */
  readonly revision?: number | undefined;
  /** A change that the admin has named, and so has seen. */
  readonly reviewed?: Change | undefined;
}

/**
 * Returns the cells that a save writes.
 * @param current the cells of the key. One that has a new value's setting under an earlier id is emptied.
 */
export function writeCells(
  current: readonly Cell[],
  set: readonly SettingValue[],
  removed: readonly Cell[] = [],
): Cells {
  const names = set.map(cellNameOf);
  // A standing block must not wait for the end of an unblock.
  const isOverruled = ({ value }: Cell) =>
    names.includes(cellNameOf(value)) ||
    (value.blocked === false && set.some(({ blocked, until }) => blocked && until === undefined));

  const emptied = [...removed, ...current.filter(isOverruled)];
  const kept = current.filter(({ name }) => !emptied.some((cell) => cell.name === name));
  return Object.fromEntries([
    ...emptied.map(({ name }) => [name, null]),
    ...kept.flatMap((cell) => (cell.value.only ? followLimits(cell, kept, emptied, set) : [])),
    ...set.map((value) => [cellNameOf(value), value]),
  ]);
}

/**
 * `only` belongs to the limits of its rank, standing or temporary. It goes with the last one, also into the other rank.
 * Otherwise it would stay unnoticed, and switch off the key's other limits once any is raised again.
 */
function followLimits(
  only: Cell,
  kept: readonly Cell[],
  emptied: readonly Cell[],
  set: readonly SettingValue[],
): [string, SettingValue | null][] {
  const isOfRank = ({ limits, until }: SettingValue) =>
    limits !== undefined && (until === undefined) === (only.value.until === undefined);
  const lost = emptied.map(({ value }) => value).filter(isOfRank);
  const isLeftAlone = lost.length > 0 && !set.some(isOfRank);
  // Its limits may also have expired before it.
  const isRevived = lost.length === 0 && set.some(isOfRank);
  if (kept.some(({ value }) => isOfRank(value)) || !(isLeftAlone || isRevived)) return [];

  const moved = set.find((value) => value.limits && lost.map(settingOf).includes(settingOf(value)));
  if (moved === undefined) return [[only.name, null]];
  const value = defineOverride({ only: true, ...(moved.until && { until: moved.until }) });
  return [
    [only.name, null],
    [cellNameOf(value), value],
  ];
}

/** @throws ProblemError if the edit conflicts with another, or TidegateError INVALID_OPTION. */
export function draftKeyChange(
  log: ChangeLog,
  edit: KeyEdit,
  policies: LivePolicies,
  nowMs: number,
): Omit<Change, "id" | "revision" | "at" | "author" | "caller" | "reason"> {
  const { policy, key, cells, undoes } = edit;
  const current = policies.cellsOf(policy, key);
  const overwritten = current.filter(({ name }) => Object.hasOwn(cells, name));
  const kept = current.filter((cell) => !overwritten.includes(cell));
  const values = Object.values(cells).filter((value) => value !== null);
  const earlier = overwritten.map(({ value }) => value);

  const lastChanges = Object.keys(cells).flatMap(
    (name) => log.lastToWrite(policy, key, name) ?? [],
  );
  const unseen = findUnseen(log, edit, values.length > 0 ? overwritten : []);
  if (unseen !== undefined) throw unseenChange(unseen);

  const target = { ...classify(values.length > 0 ? values : earlier), policy, key };
  const parts = joinCells(values.map((value) => ({ value }))).map(({ value }) => value);
  for (const part of parts) policies.validateValue(policy, { key, ...defineOverride(part) });

  const settings = [...values, ...earlier].map(settingOf);
  const inFile = policies
    .valuesInFile(policy, key)
    .filter((value) => settings.includes(settingOf(value)));
  const added = parts.flatMap((part) => findAdded(policies, policy, part));
  const caveat = findSettingsCaveat(policies, target, { values, kept, added }, nowMs);
  const hasLimits = [...values, ...earlier].some(({ limits, off }) => limits ?? off);
  const replaced = [...new Set(lastChanges.map(({ id }) => id))];
  const isLayer = replaced.length <= 1 && isWholeLayer(target, parts, kept, replaced[0]);

  return {
    ...target,
    summary:
      summarizeCells(policies, policy, { values, earlier, kept, inFile }) +
      (caveat === undefined ? "" : `, but ${caveat}`),
    before: sumUp(earlier) ?? sumUp(inFile),
    after: sumUp(values) ?? sumUp(inFile),
    // Each byte of an entry counts, with 100,000 plans.
    ...(earlier.length > 0 && { wasSet: true }),
    isSet: values.length > 0,
    ...storeCells(cells, overwritten),
    ...(hasLimits && { ids: policies.byName.get(policy)?.overrides.ids, inherits: true }),
    ...(added.length > 0 && { adds: added }),
    // Version 0.3 withdraws the whole change in `replaces`, even if it lacks the kind of the new one.
    ...(isLayer ? { replaces: replaced[0] } : { slot: "cells", alsoReplaces: replaced }),
    undoes,
    fileDigest: "fileDigest" in edit ? edit.fileDigest : digestOf(policies.inFile(policy, key)),
  };
}

/** A change of one cell needs only its name, unless a value has flags that `before` or `after` leave out. */
function storeCells(
  cells: Cells,
  overwritten: readonly Cell[],
): Pick<Change, "cells" | "earlierCells"> {
  const [name, ...others] = Object.keys(cells);
  const values = [...Object.values(cells), ...overwritten.map(({ value }) => value)];
  const arePlain = values.every(
    (value) => value === null || isDeepStrictEqual(sumUp([value]), value),
  );
  if (others.length === 0 && overwritten.length <= 1 && arePlain) return { cells: name };

  const earlier = overwritten.toReversed().map((cell) => [cell.name, cell.value]);
  return { cells, earlierCells: Object.fromEntries(earlier) };
}

/** Optimistic locking. Without a revision, an edit may fill or empty a cell, but overwrite only an unblock. */
function findUnseen(
  log: ChangeLog,
  { policy, key, cells, revision, reviewed }: KeyEdit,
  overwritten: readonly Cell[],
): Change | undefined {
  if (revision !== undefined) {
    // A colleague's temporary value would cover a standing one, so both cells of a setting count.
    return Object.keys(cells)
      .map((name) => name.replace(/^temporary /, ""))
      .flatMap((setting) => [setting, `temporary ${setting}`])
      .map((name) => log.lastToWrite(policy, key, name))
      .find((change) => change !== undefined && change.revision > revision);
  }
  return overwritten.find(({ change, value }) => change !== reviewed && value.blocked !== false)
    ?.change;
}

/** An override has one end, so this leaves out the values with another end than the first. */
function sumUp(values: readonly SettingValue[]): SettingValue | null {
  if (values.length === 0) return null;
  const joined = joinValues(values.filter(({ until }) => until === values[0]!.until));
  return { ...defineOverride(joined), ...(joined.blocked === false && { blocked: false }) };
}

/**
 * Version 0.3 reads a change as one override with one end, which replaces a whole earlier change, and all others of
 * its kind and slot. Returns whether that reading is right.
 */
function isWholeLayer(
  { kind, slot }: Pick<Change, "kind" | "slot">,
  parts: readonly SettingValue[],
  kept: readonly Cell[],
  replaces: string | undefined,
): boolean {
  const wouldEnd = ({ change }: Cell) =>
    change.id === replaces || (change.kind === kind && change.slot === slot);
  const isOverride = (part: SettingValue) =>
    part.off === undefined && isDeepStrictEqual(defineOverride(part), part);
  return parts.length <= 1 && parts.every(isOverride) && !kept.some(wouldEnd);
}

/** Returns the kind of a change, and its slot if it is a whole layer. */
function classify(values: readonly SettingValue[]): Pick<Change, "kind" | "slot"> {
  const groups = values.map(groupOf);
  if (values.some(({ blocked }) => blocked === false)) return { kind: "lift" };
  if (groups.includes("block")) return { kind: "override", slot: 2 };

  const slot = values[0]?.until === undefined ? undefined : 1;
  if (groups.includes("limits")) return { kind: "override", slot };
  return { kind: groups.includes("plan") ? "plan" : "billing-day", slot };
}
