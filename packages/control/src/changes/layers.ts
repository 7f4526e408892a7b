// The rules by which changes at run time take precedence over the configuration file. Here, "the file" also stands for
// the code of an application that defines policies.
//
// The override of a key has two independent parts:
// - its plan, such as "pro";
// - an exception to that plan: a block, `unlimited`, or limits of its own.
//
// Each part comes from a change, or else from the file. So a temporary exception does not remove the plan, and a new
// plan does not lift a block.
//
// Changes can give a key several plans and several exceptions, its layers. A block comes first. Of the others, the one
// that ends first applies, so a standing raise returns after a raise for two hours.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import { readLimitId, validateLimit } from "tidegate/internal/options";
import { applyEdits } from "./apply-edits.ts";
import { type Change, type ChangeTarget, type ChangeValue, endOf, inOrder } from "./change.ts";
import {
  isPlanOnly,
  type OverrideDefinition,
  type PolicyDefinition,
  untilOf,
} from "./definitions.ts";
import { digestOf } from "./file-policies.ts";

export function isBlock(value: Change["before"]): boolean {
  return value !== null && "blocked" in value;
}

/** Orders the layers of a key, from the one that applies. */
export function byPrecedence(a: Change, b: Change): number {
  if (isBlock(a.after) !== isBlock(b.after)) return isBlock(a.after) ? -1 : 1;
  if (endOf(a) !== endOf(b)) return endOf(a) < endOf(b) ? -1 : 1;
  return inOrder(b, a);
}

/**
 * Returns the layer that a new plan or exception replaces, if any: the last one that would not outlast it. If the new
 * one differs from the first layer only in its end, it replaces that. A block and other exceptions never replace
 * each other.
 */
export function findReplacedLayer(
  layers: readonly Change[],
  value: OverrideDefinition,
): Change | undefined {
  const rivals = layers.filter(({ after }) => isBlock(after) === isBlock(value));
  const [first] = rivals;
  const hasSameEffect = isDeepStrictEqual({ ...first?.after, until: "" }, { ...value, until: "" });
  const outlasted = rivals.findLast((layer) => endOf(layer) <= untilOf(value));
  return outlasted ?? (hasSameEffect ? first : undefined);
}

/** Puts an exception on top of one that lasts longer. The limits that it does not replace stay in force. */
export function coverException(upper: OverrideOptions, lower: OverrideOptions): OverrideOptions {
  const standsAlone = upper.only || upper.plan !== undefined;
  if (upper.limits === undefined || lower.limits === undefined || standsAlone) return upper;

  const limits = [...lower.limits, ...upper.limits].flatMap(validateLimit);
  const byId = new Map(limits.map((limit) => [readLimitId(limit), limit]));
  return { ...lower, ...upper, limits: [...byId.values()] };
}

/** Returns the override in force for a key. */
export function combineOverrides(
  inFile: OverrideOptions | undefined,
  changedPlan: OverrideOptions | undefined,
  changedException: OverrideOptions | undefined,
): OverrideOptions | undefined {
  if (changedException !== undefined) {
    const namesPlan = changedException.plan !== undefined;
    return namesPlan ? changedException : addPlan(changedException, changedPlan ?? inFile);
  }
  if (changedPlan === undefined) return inFile;

  const hasExceptionInFile = inFile !== undefined && !isPlanOnly(inFile);
  return hasExceptionInFile ? addPlan(inFile, changedPlan) : changedPlan;
}

/** Puts an exception on top of a plan. */
function addPlan(exception: OverrideOptions, base: OverrideOptions | undefined): OverrideOptions {
  // No limit of a plan remains under a block, under `unlimited`, or under limits that are marked `only`.
  const replacesAllLimits = exception.limits === undefined || exception.only;
  if (base?.plan === undefined || replacesAllLimits) return exception;

  // The combination ends with the earlier of the two.
  const combined = { ...exception, plan: base.plan };
  const { until } = untilOf(base) < untilOf(exception) ? base : exception;
  return until === undefined ? combined : { ...combined, until };
}

/**
 * Whether a block of the key was added to the file after this change. That block wins, because the file is the only way
 * to block the key while Redis is down and changes cannot be removed.
 */
export function isBlockedInFileSince({ fileDigest }: Change, inFile: ChangeValue): boolean {
  return isBlock(inFile) && digestOf(inFile) !== fileDigest;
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

/** Whether a change is about the override of a key: its plan or its exception. */
export function isAboutOverride({ kind }: ChangeTarget): boolean {
  return kind === "override" || kind === "plan";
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
