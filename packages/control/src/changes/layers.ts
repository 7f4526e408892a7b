// The rules by which run-time changes take precedence over the file. "Written" means written in the configuration file,
// or in the code of an application.

import type { OverrideOptions } from "tidegate";
import { applyEdits } from "./apply-edits.ts";
import type { Change, ChangeTarget, ChangeValue } from "./change.ts";
import {
  isPlanOnly,
  type OverrideDefinition,
  type PolicyDefinition,
  untilOf,
} from "./definitions.ts";
import { digestOf } from "./file-policies.ts";

/**
 * Returns the override in force for a key. It has two independent parts: the key's plan, and an exception such as a
 * block or a higher limit. Each comes from a change, or else from the file. So a temporary exception does not remove
 * the plan, and a new plan does not lift a block.
 */
export function combineOverrides(
  written: OverrideOptions | undefined,
  changedPlan: OverrideOptions | undefined,
  changedException: OverrideOptions | undefined,
): OverrideOptions | undefined {
  if (changedException !== undefined) {
    const namesPlan = changedException.plan !== undefined;
    return namesPlan ? changedException : addPlan(changedException, changedPlan ?? written);
  }
  if (changedPlan === undefined) return written;

  const hasWrittenException = written !== undefined && !isPlanOnly(written);
  return hasWrittenException ? addPlan(written, changedPlan) : changedPlan;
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

/** Whether a change is about the override of a key: its plan, or the rest. */
export function isAboutOverride({ kind }: ChangeTarget): boolean {
  return kind === "override" || kind === "plan";
}

/** Returns the override that a change has set. */
export function overrideSetBy({ key, after }: Change): OverrideOptions {
  return { key: key!, ...(after as OverrideDefinition) };
}

export function* overriddenKeys(changes: Iterable<ChangeTarget>): Generator<string> {
  for (const change of changes) {
    if (isAboutOverride(change)) yield change.key!;
  }
}

/**
 * Whether a block of the key was added to the file after this change. That block wins, because the file is the only way
 * to block the key while Redis is down and changes cannot be removed.
 */
export function isBlockedInFileSince({ fileDigest }: Change, written: ChangeValue): boolean {
  return written !== null && "blocked" in written && digestOf(written) !== fileDigest;
}

/** Returns the policy that results from the value of a change; undefined if it edits a policy that does not exist. */
export function policyAfterChange(
  value: ChangeValue,
  written: PolicyDefinition | undefined,
): PolicyDefinition | undefined {
  if (value === null) return written;
  if (!("edits" in value)) return value as PolicyDefinition;
  return written === undefined ? undefined : applyEdits(written, value).definition;
}
