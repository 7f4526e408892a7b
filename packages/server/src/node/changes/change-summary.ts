// Puts a change into words, such as "blocked until 2027-01-31T12:00:00.000Z". The log stores them with the change.

import { formatNumber } from "tidegate/internal/options";
import type { Grant } from "tidegate/internal/service";
import {
  type Cell,
  type Change,
  type ChangeTarget,
  compete,
  groupOf,
  joinCells,
  joinValues,
  type LivePolicies,
  type PolicyDefinition,
  type SettingValue,
  settingOf,
  summarizeEdits,
  summarizeOverride,
  summarizePolicy,
} from "tidegate-control";

/**
 * For a policy or a grant.
 * @param edit its value is null if it removes the change in force.
 * @param fallback the definition of the file or the code, which applies again after a removal.
 */
export function summarizeChange(
  { policy, value }: ChangeTarget & { readonly value: Change["after"] },
  fallback: Change["after"],
  policies: LivePolicies,
): string {
  const definition = value ?? fallback;
  if (definition === null) return "removed";
  if ("units" in definition) return summarizeGrant(definition);
  if ("edits" in definition) return summarizeEdits(definition);

  const summary = summarizePolicy(definition as PolicyDefinition);
  return value === null ? `as in the ${sourceOf(policies, policy)}: ${summary}` : summary;
}

/** The settings that a change of a key writes. */
interface WrittenSettings {
  readonly values: readonly SettingValue[];
  readonly earlier: readonly SettingValue[];
  readonly inFile: readonly SettingValue[];
  /** The key's other cells. */
  readonly kept: readonly Cell[];
}

export function summarizeCells(
  policies: LivePolicies,
  policy: string,
  { values, earlier, inFile, kept }: WrittenSettings,
): string {
  if (values.length > 0) {
    const settings = values.map(settingOf);
    const removed = earlier.filter((value) => !settings.includes(settingOf(value)));
    const removal = removed.length > 0 ? `; removed: ${describeValues(removed, policy)}` : "";
    return describeValues(values, policy, policies.byName.get(policy)?.definition) + removal;
  }

  const below = kept.filter(({ value }) => earlier.some((removed) => compete(removed, value)));
  if (below.length > 0) return `removed; the key keeps ${describeCells(below).join("; ")}`;
  if (inFile.length === 0) return "removed";
  return `as in the ${sourceOf(policies, policy)}: ${describeValues(inFile, policy)}`;
}

/** @param definition with it, the words also name the limits that stay. */
export function describeValues(
  values: readonly SettingValue[],
  policy: string,
  definition?: PolicyDefinition,
): string {
  // The words for a block or for `unlimited` leave out the other settings.
  const parts = Map.groupBy(values, (value) =>
    [groupOf(value) === "block", value.unlimited, value.until].join(),
  );
  return Array.from(parts.values(), (part) =>
    summarizeOverride(joinValues(part), policy, definition),
  ).join("; ");
}

/** Returns phrases such as "#4: plan pro". */
export function describeCells(cells: readonly Cell[]): string[] {
  return joinCells(cells).map(
    ({ value, change }) => `#${change.revision}: ${describeValues([value], change.policy)}`,
  );
}

/** Where a policy is written. */
export function sourceOf(policies: LivePolicies, policy: string): "code" | "file" {
  return policies.publishedPolicyOf(policy) ? "code" : "file";
}

export function summarizeGrant({ units, limit, periodEnd, period }: Grant): string {
  const sooner =
    period && period.end !== periodEnd ? ` (${period.end} if its period does not change)` : "";
  // A limit without a name has an id such as "/1d" in its place.
  const forLimit = limit.startsWith("/") ? "" : ` for "${limit}"`;
  return `${formatNumber(units)} more${forLimit} until ${periodEnd}${sooner}`;
}
