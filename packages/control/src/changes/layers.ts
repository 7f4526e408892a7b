// The rules by which changes at run time take precedence over the configuration file. Here, "the file" also stands for
// the code of an application that defines policies.
//
// Changes give a key its layers: one block, and a standing and a temporary one each of plan, limits and billing day.
// Version 0.2 could store further ones. A block comes first. Of the others, the one that ends first applies, so a
// standing raise returns after a raise for two hours. The library's override-layers.ts combines them with the key's
// override in the file.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { isDayOnly, isPlanOnly } from "tidegate/internal/options";
import { applyEdits } from "./apply-edits.ts";
import {
  type Change,
  type ChangeTarget,
  type ChangeValue,
  endOf,
  inOrder,
  isAboutOverride,
} from "./change.ts";
import type { OverrideDefinition, PolicyDefinition } from "./definitions.ts";

export function isBlock(value: Change["before"]): boolean {
  return value !== null && "blocked" in value;
}

/** Orders the layers of a key, from the one that applies. */
export function byPrecedence(a: Change, b: Change): number {
  if (isBlock(a.after) !== isBlock(b.after)) return isBlock(a.after) ? -1 : 1;
  if (endOf(a) !== endOf(b)) return endOf(a) < endOf(b) ? -1 : 1;
  return inOrder(b, a);
}

/** Among the layers of one kind, each role is a target of its own. */
export function roleOf(value: OverrideDefinition): "standing" | "temporary" | "block" {
  if (isBlock(value)) return "block";
  return value.until === undefined ? "standing" : "temporary";
}

/**
 * Returns the layer that a new one replaces, if any: that of the same role.
 * @param layers those of the same kind.
 * @param movesEnd the result of onlyMovesEnd(). The new layer then replaces its twin in the other role.
 */
export function findReplacedLayer(
  layers: readonly Change[],
  value: OverrideDefinition,
  movesEnd: boolean,
): Change | undefined {
  const sameRole = layers.find(
    ({ after }) => roleOf(after as OverrideDefinition) === roleOf(value),
  );
  return sameRole ?? (movesEnd ? findTwin(layers, value) : undefined);
}

/**
 * Whether a request repeats what a key has, to give this part another end. A raise may also name the key's standing
 * plan or billing day. Those get its end only if one request has set them together with the raise.
 * @param layers all of the key.
 * @param parts all of the request.
 */
export function onlyMovesEnd(
  layers: readonly Change[],
  parts: readonly OverrideDefinition[],
  part: OverrideDefinition,
): boolean {
  const isRepeat = parts.every((other) => isDayOnly(other) || findTwin(layers, other));
  const exception = parts.find((other) => kindOfOverride(other) === "override");
  if (!isRepeat || exception === undefined || kindOfOverride(part) === "override") return isRepeat;
  return findTwin(layers, part)?.at === findTwin(layers, exception)!.at;
}

/** Returns the layer that differs from a value at most in its end. */
function findTwin(layers: readonly Change[], value: OverrideDefinition): Change | undefined {
  return layers.find(({ after }) =>
    isDeepStrictEqual({ ...after, until: "" }, { ...value, until: "" }),
  );
}

/** Returns the policy that results from the value of a change; undefined if it edits a policy that does not exist. */
export function policyAfterChange(
  value: ChangeValue,
  inFile: PolicyDefinition | undefined,
): PolicyDefinition | undefined {
  // A change of a policy has one of three values: null to return to the file, a whole definition, or edits.
  if (value === null) return inFile;
  if (!("edits" in value)) return value as PolicyDefinition;
  return inFile === undefined ? undefined : applyEdits(inFile, value).definition;
}

// Reading the changes of overrides

/** Returns the kind of change that sets a part of an override. */
export function kindOfOverride(value: OverrideDefinition): "override" | "plan" | "billing-day" {
  if (isDayOnly(value)) return "billing-day";
  return isPlanOnly(value) ? "plan" : "override";
}

/** Splits an override into its targets in the log: its block, its limits, its plan and its billing day. */
export function splitOverride(value: OverrideDefinition): OverrideDefinition[] {
  const { blocked, limits, only, unlimited, plan, billingDay, until } = value;
  const parts: OverrideDefinition[] = [];
  if (blocked) parts.push({ blocked });
  if (limits) parts.push(only ? { limits, only } : { limits });
  if (unlimited) parts.push({ unlimited });
  if (plan) parts.push({ plan });
  if (billingDay) parts.push({ billingDay });
  return until === undefined ? parts : parts.map((part) => ({ ...part, until }));
}

/** Returns the field `withPlan` of the change that sets a part of a requested override. */
export function comesWithPlan(part: OverrideDefinition | null, requested: OverrideDefinition) {
  return part?.limits !== undefined && requested.plan !== undefined ? true : undefined;
}

/** Whether two parts of overrides are both blocks, both limits, both plans or both billing days. */
export function isSameSort(a: OverrideDefinition, b: OverrideDefinition): boolean {
  return kindOfOverride(a) === kindOfOverride(b) && isBlock(a) === isBlock(b);
}

/** Returns the part of a key's override in the file that has the sort of `value`; null if it has none. */
export function partLike(inFile: ChangeValue, value: ChangeValue): OverrideDefinition | null {
  if (inFile === null || value === null) return null;
  const parts = splitOverride(inFile as OverrideDefinition);
  return parts.find((part) => isSameSort(part, value as OverrideDefinition)) ?? null;
}

/** Returns the override that a change has set. The change must be about an override, and must not remove it. */
export function overrideSetBy({ key, after }: Change): OverrideOptions {
  return { key: key!, ...(after as OverrideDefinition) };
}

/** Yields the keys whose overrides these changes are about. Such a change always has a key. */
export function* overriddenKeys(changes: Iterable<ChangeTarget>): Generator<string> {
  for (const change of changes) {
    if (isAboutOverride(change)) yield change.key!;
  }
}
