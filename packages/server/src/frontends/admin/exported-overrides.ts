// Chooses the overrides for an exported configuration file. They differ from those in force in two ways: the file must
// still be right when a temporary change has ended, and it cannot have limits that no longer fit their policy.

import type { Limit, OverrideOptions } from "tidegate";
import { readLimitId, readPolicyIds } from "tidegate/internal/options";
import {
  combineOverrides,
  endOf,
  type LivePolicy,
  type OverrideDefinition,
  overrideSetBy,
  type PolicyDefinition,
  untilOf,
} from "tidegate-control";
import type { Control } from "../../node/changes/control.ts";
import { overridesAt } from "../../node/reports/pages.ts";

export type ExportedOverride = OverrideOptions & {
  /** Set if a temporary block or limit is in force instead of this override. */
  readonly isTemporarilyReplaced?: true;
};

/**
 * Lists the overrides in force, but looks through a temporary change to an override that lasts longer. For example, a
 * key with the plan "pro" that is blocked for an hour is listed with its plan. The block stays in the log of changes.
 */
export function* listLastingOverrides(
  control: Control,
  name: string,
  nowMs: number,
): Generator<ExportedOverride> {
  const policy = control.policies.byName.get(name);
  if (policy === undefined) return;
  const readUnderlying = createUnderlyingReader(control, policy, nowMs);

  for (const override of overridesAt(policy, nowMs)) {
    const { key, until } = override;
    const change = until === undefined ? undefined : control.policies.findChange(name, key);
    const isTemporaryChange = change?.kind === "override";
    if (!isTemporaryChange) {
      yield override;
      continue;
    }

    const underlying = readUnderlying(key);
    const changeEndMs = endOf(change);
    const outlastsChange = underlying !== undefined && untilOf(underlying) > changeEndMs;
    yield outlastsChange ? { ...underlying, isTemporarilyReplaced: true } : override;
  }
}

/** The reader returns what a key would have without the limits or the block that were set at run time. */
function createUnderlyingReader({ policies, changes }: Control, policy: LivePolicy, nowMs: number) {
  const { name } = policy;
  const filePolicy = policies.inFile(name, undefined) as PolicyDefinition | null;
  const idsInFile = filePolicy ? readPolicyIds(filePolicy) : undefined;

  return (key: string): OverrideOptions | undefined => {
    // The file's entry refers to limits by their ids in the file. A change of the policy may have given them others.
    const fileEntry = policies.inFile(name, key) as OverrideDefinition | null;
    const fromFile = fileEntry
      ? policy.adaptOverride({ key, ...fileEntry }, { ids: idsInFile })
      : undefined;

    const planChange = changes.log.inForce({ kind: "plan", policy: name, key }, nowMs);
    const changedPlan = planChange ? overrideSetBy(planChange) : undefined;

    // The layers of a key are its entry in the file, a changed plan, and changed limits or a block.
    const noChangedLimits = undefined;
    return combineOverrides(fromFile, changedPlan, noChangedLimits);
  };
}

/**
 * Leaves out the stale limits of an override: those that replaced a limit which the policy no longer has. A file would
 * reject them, or apply them to the policy's single limit. `exported` is undefined if nothing is left of the override.
 */
export function dropStaleLimits(
  policy: LivePolicy,
  override: OverrideOptions,
): { exported: OverrideOptions | undefined; hadStaleLimits: boolean } {
  const unchanged = { exported: override, hadStaleLimits: false };
  // With `only`, the limits stand alone, and need not match those of the policy.
  if (override.limits === undefined || override.only) return unchanged;

  const kept = override.limits.filter((limit) => {
    const unknownNames = policy.findUnknown({ ...override, limits: [limit] });
    const isStale = unknownNames.length > 0 && isNamedAfterAnotherLimit(limit);
    return !isStale;
  });
  if (kept.length === override.limits.length) return unchanged;

  const limits = kept.length > 0 ? kept : undefined;
  const isEmpty = limits === undefined && override.plan === undefined;
  const exported = isEmpty ? undefined : ({ ...override, limits } as OverrideOptions);
  return { exported, hadStaleLimits: true };
}

/**
 * A limit without a name has a generated id, such as "/1m" for one per minute. When an override is saved, each of its
 * limits is named after the limit that it replaces. So a limit per hour with the name "/1m" stands for another one.
 */
function isNamedAfterAnotherLimit(limit: Limit): boolean {
  const isChosenName = limit.name !== undefined && !limit.name.includes("/");
  if (isChosenName) return false;

  const ownId = readLimitId({ ...limit, name: undefined });
  return limit.name !== ownId;
}
