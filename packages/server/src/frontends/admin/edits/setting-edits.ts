// Finds the cells of a key that a request for an override means. A request may name them by the change that has written
// them, and fails if that is gone. Otherwise a removal must have only one meaning, because the service never guesses.

import { isDeepStrictEqual } from "node:util";
import { show } from "tidegate/internal/options";
import {
  type Cell,
  type Change,
  cellNameOf,
  groupOf,
  type LivePolicies,
  type OverrideDefinition,
  type SettingGroup,
  type SettingValue,
  splitOverride,
  type Trial,
} from "tidegate-control";
import { ProblemError } from "../../../base/problem.ts";
import { describeLastChange, severalChanges } from "../../../node/changes/change-errors.ts";
import { type KeyEdit, writeCells } from "../../../node/changes/key-edits.ts";
import { findOverwriter } from "../../../node/changes/undo.ts";
import type { AdminCall } from "../admin-call.ts";
import type { EditCall } from "./record-change.ts";

export interface KeyOfPolicy {
  readonly policy: string;
  readonly key: string;
}

/** @param change names the change whose values the operator edits. */
export function buildOverrideEdit(
  call: EditCall,
  target: KeyOfPolicy,
  override: OverrideDefinition,
  change: string | undefined,
): KeyEdit {
  const { policies } = call.node.control;
  const current = policies.cellsOf(target.policy, target.key);
  const values = listValues(policies, target, override);

  const groups = values.map(groupOf);
  const named = change === undefined ? [] : findCellsOfChange(call, target, change);
  const edited = named.filter(({ value }) => groups.includes(groupOf(value)));
  if (named.length > 0 && edited.length === 0) {
    const detail = `Change ${change} has set other settings. Remove that one, or leave out change.`;
    throw new ProblemError("invalid-request", detail, "change");
  }

  const removed = [
    ...(change === undefined ? findMoved(current, values) : edited),
    ...findDisplaced(current, values),
  ];
  // A request for new limits may repeat the key's plan, which then needs no confirmation.
  const stays = (value: SettingValue) =>
    current.some((cell) => !removed.includes(cell) && isDeepStrictEqual(cell.value, value));
  const isRepeat = removed.length === 0 && values.every(stays);
  const set = values.filter((value) => isRepeat || !stays(value));
  return { ...target, cells: writeCells(current, set, removed), reviewed: named[0]?.change };
}

/** Returns the key after an edit. Throws if its new limits or plan do not fit together with its other settings. */
export function requireFit({ node }: AdminCall, { policy, key, cells }: KeyEdit): Trial {
  const trial = node.control.policies.tryCells(policy, key, cells)!;
  const setsLimits = Object.values(cells).some(
    (value) => value?.limits ?? value?.off ?? value?.plan,
  );
  if (setsLimits && trial.misfit !== undefined) throw trial.misfit;
  return trial;
}

/** Splits a requested override. Limits that come with a plan take the others from it, even if the key has `only`. */
export function listValues(
  policies: LivePolicies,
  { policy, key }: KeyOfPolicy,
  override: OverrideDefinition,
): SettingValue[] {
  const { plan, limits, only } = override;
  const hasOnly = () =>
    policies.cellsOf(policy, key).some(({ value }) => value.only !== undefined) ||
    policies.valuesInFile(policy, key).some((value) => value.only);
  const endsOnly = plan && limits && !only && hasOnly();
  return splitOverride(endsOnly ? { ...override, only: false } : override);
}

/**
 * If a request repeats what a key has, with an end or without one, it moves those values. This returns their cells. A
 * raise may also name the key's plan or billing day. Those move only if one change has set them with the raise.
 */
export function findMoved(current: readonly Cell[], values: readonly SettingValue[]): Cell[] {
  const twinOf = (value: SettingValue) =>
    current.find((cell) =>
      isDeepStrictEqual({ ...cell.value, until: "" }, { ...value, until: "" }),
    );
  if (!values.every((value) => groupOf(value) === "billingDay" || twinOf(value))) return [];

  const raise = values.find((value) => ["limits", "block"].includes(groupOf(value)));
  return values.flatMap((value) => {
    const twin = twinOf(value);
    const hasOwnCell = current.some((cell) => cellNameOf(cell.value) === cellNameOf(value));
    if (twin === undefined || hasOwnCell) return [];
    const isMeant =
      !raise || groupOf(value) === groupOf(raise) || twin.change.at === twinOf(raise)!.change.at;
    return isMeant ? twin : [];
  });
}

/**
 * `only` and `unlimited` are about all limits, so they displace the others of their rank, standing or temporary. A
 * limit displaces `unlimited`.
 */
export function findDisplaced(current: readonly Cell[], values: readonly SettingValue[]): Cell[] {
  const displaces = (value: SettingValue, old: SettingValue) => {
    if (groupOf(value) !== "limits" || (value.until === undefined) !== (old.until === undefined))
      return false;
    const endsList =
      value.only === false &&
      current.some((cell) => cell.value.only && cellNameOf(cell.value) === cellNameOf(value));
    return value.only || value.unlimited || endsList || old.unlimited;
  };
  return current.filter(
    ({ value: old }) =>
      groupOf(old) === "limits" &&
      !values.some((value) => cellNameOf(value) === cellNameOf(old)) &&
      values.some((value) => displaces(value, old)),
  );
}

/** Returns the cells of some groups, if they are all a block, all standing or all temporary. */
export function selectGroups(cells: readonly Cell[], groups: readonly SettingGroup[]): Cell[] {
  const meant = cells.filter(
    ({ value }) => groups.includes(groupOf(value)) && value.blocked !== false,
  );
  const ranks = new Set(meant.map(({ value }) => (value.blocked ? "block" : typeof value.until)));
  if (ranks.size > 1) throw severalChanges(meant);
  return meant;
}

/** @param name the id or the number of a change. Returns the cells that still have its values. */
export function findCellsOfChange(
  call: EditCall,
  { policy, key }: KeyOfPolicy,
  name: string,
): Cell[] {
  const { policies, changes } = call.node.control;
  const hasName = ({ id, revision }: Change) => id === name || `${revision}` === name;
  const cells = policies.cellsOf(policy, key).filter(({ change }) => hasName(change));

  const [first, namesake] = new Set(cells.map(({ change }) => change.id));
  if (namesake !== undefined) {
    const detail = `Two changes have the number ${name}. Pass ${first} or ${namesake} instead.`;
    throw new ProblemError("conflict", detail);
  }
  if (first !== undefined) return cells;

  const gone = changes.log.changes.find(
    (change) => hasName(change) && change.policy === policy && change.key === key,
  );
  const later = gone && findOverwriter(changes.log, gone);
  const cause = later
    ? describeLastChange(later)
    : `That change of ${show(key)} in ${policy} is not in force.`;
  throw new ProblemError("not-found", `${cause} Nothing was changed.`);
}
