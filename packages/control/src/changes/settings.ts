// A key's settings are its block, its plan, its billing day, each of its limits, and the two switches for all of its
// other limits, `only` and `unlimited`. A setting has two cells: one for a standing value, and one for a temporary
// value. One change writes any number of a key's cells. The library's override-layers.ts puts them in force.

import { readLimitId, validateLimit } from "tidegate/internal/options";
import { type Change, inOrder } from "./change.ts";
import { type Cells, type OverrideDefinition, type SettingValue, untilOf } from "./definitions.ts";

/** A cell that has a value, with the change that has written it. */
export interface Cell {
  /** Such as "temporary plan". It keeps the id that a limit had at the time. */
  readonly name: string;
  readonly value: SettingValue;
  readonly change: Change;
}

export type SettingGroup = "block" | "plan" | "billingDay" | "limits";

export function groupOf({ blocked, plan, billingDay }: SettingValue): SettingGroup {
  if (blocked !== undefined) return "block";
  if (plan !== undefined) return "plan";
  return billingDay === undefined ? "limits" : "billingDay";
}

/** Returns a name such as "plan" or "limit month". */
export function settingOf(value: SettingValue): string {
  const group = groupOf(value);
  if (group !== "limits") return group;
  if (value.unlimited) return "unlimited";
  if (value.only !== undefined) return "only";
  return `limit ${value.off?.[0] ?? readLimitId(value.limits![0]!)}`;
}

export function cellNameOf(value: SettingValue): string {
  return value.until === undefined ? settingOf(value) : `temporary ${settingOf(value)}`;
}

/** Whether one of two values can hide the other. */
export function compete(a: SettingValue, b: SettingValue): boolean {
  const isSwitch = ({ only, unlimited }: SettingValue) => only || unlimited;
  const isSameSetting = settingOf(a) === settingOf(b);
  return isSameSetting || (groupOf(a) === groupOf(b) && Boolean(isSwitch(a) || isSwitch(b)));
}

/** Returns a value for each setting that an override has. All get its other fields, such as its end. */
export function splitOverride(override: SettingValue): SettingValue[] {
  const { blocked, limits = [], off = [], only, unlimited, plan, billingDay, ...rest } = override;
  const values: SettingValue[] = [
    ...(blocked === undefined ? [] : [{ blocked }]),
    ...limits.flatMap(validateLimit).map((limit) => ({ limits: [limit] })),
    ...off.map((id) => ({ off: [id] })),
    ...(only === undefined ? [] : [{ only }]),
    ...(unlimited ? [{ unlimited }] : []),
    ...(plan ? [{ plan }] : []),
    ...(billingDay ? [{ billingDay }] : []),
  ];
  return values.map((value) => ({ ...value, ...rest }));
}

/** The reverse of splitOverride(). */
export function joinValues(values: readonly SettingValue[]): SettingValue {
  const limits = values.flatMap((value) => value.limits ?? []);
  const off = values.flatMap((value) => value.off ?? []);
  return Object.assign({}, ...values, limits.length > 0 && { limits }, off.length > 0 && { off });
}

/** Joins the values that belong in one override: those of one source, in one group, with one end. Keeps their order. */
export function joinCells<Item extends { value: SettingValue; change?: Change; key?: string }>(
  cells: readonly Item[],
): readonly Item[] {
  if (cells.length === 1) return cells;
  const parts = Map.groupBy(cells, ({ key, change, value }) =>
    [key, change?.id, groupOf(value), value.unlimited, value.until].join(),
  );
  return Array.from(parts.values(), (part) => ({
    ...part[0]!,
    value: joinValues(part.map(({ value }) => value)),
  }));
}

/** Orders a key's cells from the one that applies: a block, then the earliest end, and then the latest change. */
export function byPrecedence(a: Cell, b: Cell): number {
  if (a.value.blocked !== b.value.blocked && (a.value.blocked || b.value.blocked)) {
    return a.value.blocked ? -1 : 1;
  }
  if (untilOf(a.value) !== untilOf(b.value)) return untilOf(a.value) < untilOf(b.value) ? -1 : 1;
  return a.change === b.change ? 0 : inOrder(b.change, a.change);
}

// Up to version 0.3, a change had no cells, and set or removed a whole override. It is converted here.

/** Returns the cells that a change of a key writes. */
export function cellsWrittenBy(change: Change): Cells {
  const { cells, isSet, after } = change;
  if (typeof cells === "string") return { [cells]: isSet ? (after as SettingValue) : null };
  if (cells !== undefined) return cells;

  const emptied = Object.keys(cellsBefore(change)).map((name) => [name, null]);
  return { ...Object.fromEntries(emptied), ...(isSet && convert(after, change)) };
}

/**
 * Returns the values that a change of a key has overwritten.
 * @param replaced the change that had set them. Before version 0.4, only that one has their flags.
 */
export function cellsBefore(change: Change, replaced?: Change): Cells {
  const { cells, earlierCells, wasSet, before } = change;
  if (!wasSet) return {};
  if (typeof cells === "string") return { [cells]: before as SettingValue };
  return earlierCells ?? convert(before, replaced ?? { inherits: true });
}

function convert(
  stored: Change["before"],
  { key, blocksAll, inherits, withPlan }: Partial<Change>,
): Cells {
  const override = stored as OverrideDefinition;
  const withFlags = (value: SettingValue) => ({
    ...value,
    ...(value.blocked && blocksAll && key === "*" && { blocksAll }),
    ...(value.limits && !inherits && !override.only && { hidesWritten: true }),
  });
  try {
    const values = splitOverride({ ...(withPlan && { only: false }), ...override });
    return Object.fromEntries(values.map((value) => [cellNameOf(value), withFlags(value)]));
  } catch {
    // A newer version may have written a limit that this one lacks. The policy then rejects the value, and reports it.
    return { unreadable: override };
  }
}
