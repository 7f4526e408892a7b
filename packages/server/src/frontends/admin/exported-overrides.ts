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

/** `isCovered` is set if a temporary block or limit replaces this override at the moment. */
export type ExportedOverride = OverrideOptions & { readonly isCovered?: true };

/**
 * Lists the overrides in force, but looks through a temporary change to an override that lasts longer. For example, a
 * key with the plan "pro" that is blocked for an hour is listed with its plan. The block stays in the log of changes.
 */
export function* listLastingOverrides(
  { policies, changes }: Control,
  name: string,
  nowMs: number,
): Generator<ExportedOverride> {
  const policy = policies.byName.get(name);
  if (policy === undefined) return;
  const filePolicy = policies.inFile(name, undefined) as PolicyDefinition | null;
  const ids = filePolicy ? readPolicyIds(filePolicy) : undefined;

  /** Returns what a key has without its limits or block from run time: its entry in the file, and its plan. */
  const findUnderlying = (key: string) => {
    const fileEntry = policies.inFile(name, key) as OverrideDefinition | null;
    const planChange = changes.log.inForce({ kind: "plan", policy: name, key }, nowMs);
    const fromFile = fileEntry ? policy.adaptOverride({ key, ...fileEntry }, { ids }) : undefined;
    return combineOverrides(
      fromFile,
      planChange ? overrideSetBy(planChange) : undefined,
      undefined,
    );
  };

  for (const override of overridesAt(policy, nowMs)) {
    const { key, until } = override;
    const temporary = until === undefined ? undefined : policies.findChange(name, key);
    if (temporary?.kind !== "override") {
      yield override;
      continue;
    }

    const underlying = findUnderlying(key);
    const lastsLonger = underlying !== undefined && untilOf(underlying) > endOf(temporary);
    yield lastsLonger ? { ...underlying, isCovered: true } : override;
  }
}

/** Leaves out the stale limits of an override. `exported` is undefined if nothing is left of it. */
export function dropStaleLimits(
  policy: LivePolicy,
  override: OverrideOptions,
): { exported: OverrideOptions | undefined; hadStaleLimits: boolean } {
  const unchanged = { exported: override, hadStaleLimits: false };
  // With `only`, the limits stand alone, and need not match those of the policy.
  if (override.limits === undefined || override.only) return unchanged;

  const kept = override.limits.filter((limit) => {
    const matchesPolicy = policy.describeUnknown({ ...override, limits: [limit] }).length === 0;
    return matchesPolicy || !standsForAnotherLimit(limit);
  });
  if (kept.length === override.limits.length) return unchanged;

  const limits = kept.length > 0 ? kept : undefined;
  const isEmpty = limits === undefined && override.plan === undefined;
  const exported = isEmpty ? undefined : ({ ...override, limits } as OverrideOptions);
  return { exported, hadStaleLimits: true };
}

/**
 * An unnamed limit of an override gets the id of the limit that it replaces, and such an id has a "/". It is stale once
 * the policy has lost that limit: a file would reject it, or apply it to the policy's single limit.
 */
function standsForAnotherLimit(limit: Limit): boolean {
  const hasChosenName = limit.name !== undefined && !limit.name.includes("/");
  return !hasChosenName && limit.name !== readLimitId({ ...limit, name: undefined });
}
