// A limit set is the list of limits that applies to a request: that of its policy, of a plan, or of an override.
//
// The limits of a set may count different units, such as requests and tokens. But a store takes the same cost from all
// limits that it decides together. So the set is split into one `Policy` for each unit: "chat" and "chat/tokens".

import type { NamedLimits } from "./named-limits.ts";
import { buildPolicy, isNever, type Policy } from "./policy.ts";
import type { PolicyBase } from "./policy-settings.ts";
import type { Cost } from "./request.ts";

/** Where a list of limits comes from. */
export interface LimitOrigin {
  /** The name and the settings of its policy. */
  readonly base: PolicyBase;
  readonly plan: string | undefined;
  /** If the request chose these limits: the name of the plan, or the list as JSON. Otherwise "". */
  readonly choice: string;
  /** If a billing day has moved their windows: that day, and whether it is from the request. */
  readonly billingDay?: { readonly day: string | number; readonly isChosen: boolean } | undefined;
}

/** Checked limits with their origin. */
export interface LimitSet extends LimitOrigin, NamedLimits {
  /** The set as stores decide it: one part for each unit. */
  readonly policies: readonly Policy[];
  /** If a key's grants have raised these limits: the set without them. */
  readonly withoutGrants?: LimitSet;
}

/**
 * @param carriedGrants the sums of a request's grants, for the record of the key (stored-choice.ts).
 * @throws TidegateError INVALID_OPTION if a setting of the policy is invalid.
 */
export function createLimitSet(
  { base, plan, choice, billingDay }: LimitOrigin,
  { limits, names }: NamedLimits,
  carriedGrants = "",
): LimitSet {
  const chosenDay = billingDay?.isChosen ? String(billingDay.day) : "";
  const chosen = { limits: choice, grants: carriedGrants, billingDay: chosenDay };
  const units = new Set(limits.map(({ unit }) => unit));
  const policies = [...units].map((unit) => {
    const ofUnit = {
      limits: limits.filter((limit) => limit.unit === unit),
      names: names.filter((_, index) => limits[index]!.unit === unit),
    };
    return buildPolicy(base, ofUnit, { unit, plan, chosen });
  });
  return { base, plan, choice, billingDay, limits, names, policies };
}

/** Returns the amount that a cost states for a unit; undefined if it states none. costOf() adds the defaults. */
export function unitsOf(
  { unit }: { readonly unit?: string | undefined },
  cost: Cost,
): number | undefined {
  if (typeof cost === "number") return cost;
  return unit !== undefined && Object.hasOwn(cost, unit) ? cost[unit] : undefined;
}

/**
 * Returns the units that a request takes from a policy. `{ tokens: 500 }` takes 500 from the limits of tokens, 1 from
 * those without a unit, and 0 from all others.
 */
export function costOf(policy: { readonly unit?: string | undefined }, cost: Cost = 1): number {
  return unitsOf(policy, cost) ?? (policy.unit === undefined ? 1 : 0);
}

/** Whether `cost` fits all limits that can deny it, so that they allow it once enough units are available. */
export function couldAllow({ policies }: LimitSet, cost: Cost): boolean {
  // A shadow policy only counts, and denies nothing.
  return policies.every((policy) => policy.shadow || !isNever(policy, costOf(policy, cost)));
}

/** Stores report on limits unit by unit. This sorts such reports, in place, into the written order of the limits. */
export function inOrderOf<Report extends { name: string }>(
  { names }: LimitSet,
  reports: Report[],
): Report[] {
  if (reports.length === 1) return reports;
  return reports.sort((a, b) => names.indexOf(a.name) - names.indexOf(b.name));
}
