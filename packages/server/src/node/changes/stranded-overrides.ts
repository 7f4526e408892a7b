// Warns before a change of a policy that leaves overrides without the limit that they replace. An override follows an
// unnamed limit to another window only while that is the policy's only one, so even an added limit can strand it.

import { isDeepStrictEqual } from "node:util";
import type { OverrideOptions } from "tidegate";
import {
  followLimits,
  type PolicyIds,
  readLimitId,
  readPolicyIds,
  show,
  validateLimit,
} from "tidegate/internal/options";
import {
  type Change,
  type ChangeLog,
  joinCells,
  type LivePolicies,
  type PolicyDefinition,
  policyAfterChange,
} from "tidegate-control";

/** An override, with the ids that the policy's limits had when it was written. */
type Saved = readonly [override: OverrideOptions, ids: PolicyIds];

/** Returns the warning for a change that is not in force yet, if it needs one. */
export function warnOfStrandedOverrides(
  log: ChangeLog,
  policies: LivePolicies,
  { kind, policy, after }: Change,
  nowMs: number,
): string | undefined {
  const currentIds = policies.byName.get(policy)?.overrides.ids;
  if (kind !== "policy" || currentIds === undefined) return undefined;

  const inFile = policies.inFile(policy, undefined) as PolicyDefinition | null;
  const nextIds = readPolicyIds(policyAfterChange(after, inFile ?? undefined)!);
  if (isDeepStrictEqual(currentIds, nextIds)) return undefined;

  for (const saved of listSaved(log, policies, policy, nowMs)) {
    if (replacesNothing(saved, nextIds) && !replacesNothing(saved, currentIds)) {
      return (
        `After this change, overrides such as that for ${show(saved[0].key)} lose the limit that they replace. ` +
        "Set them again afterwards."
      );
    }
  }
  return undefined;
}

function* listSaved(
  log: ChangeLog,
  policies: LivePolicies,
  policy: string,
  nowMs: number,
): Generator<Saved> {
  for (const key of log.keysIn(policy)) {
    for (const { value, change } of joinCells(log.cellsOf(policy, key, nowMs))) {
      if (change.ids) yield [{ key, ...value }, change.ids];
    }
  }

  const file = policies.listFile().get(policy);
  if (file?.ids === undefined) return;
  for (const override of file.overrides.values()) yield [override, file.ids];
}

/** Whether one of the override's limits has no counterpart among these ids. */
function replacesNothing([override, savedIds]: Saved, ids: PolicyIds): boolean {
  if (override.limits === undefined || override.only) return false;

  const known = Object.values(ids).flatMap((pairs) => pairs.map(([id]) => id));
  const followed = followLimits(override, savedIds, ids).limits!.flatMap(validateLimit);
  return followed.some((limit) => !known.includes(readLimitId(limit)));
}
