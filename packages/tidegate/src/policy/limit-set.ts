// The limits that apply to a request: those of its policy, a plan or an override. Stores count one number for each key,
// so the limits of each unit become a Policy of their own.

import { buildPolicy, isNever, type NamedLimits, type Policy } from "./policy.ts";
import type { PolicyBase } from "./policy-options.ts";
import type { Cost } from "./request.ts";

/** The origin of a list of limits. */
export interface LimitOrigin {
  readonly base: PolicyBase;
  readonly plan: string | undefined;
  /** See Policy.choice. */
  readonly choice: string;
}

/** Checked limits with their origin. */
export interface LimitSet extends LimitOrigin, NamedLimits {
  /** One for each unit. */
  readonly policies: readonly Policy[];
  /** Only if grants have raised these limits. */
  readonly withoutGrants?: LimitSet;
}

/** @throws TidegateError INVALID_OPTION if a setting of the policy is invalid. */
export function createLimitSet(
  { base, plan, choice }: LimitOrigin,
  { limits, names }: NamedLimits,
): LimitSet {
  const units = new Set(limits.map(({ unit }) => unit));
  const policies = [...units].map((unit) => {
    const hasUnit = (_: unknown, index: number) => limits[index]!.unit === unit;
    const ofUnit = { limits: limits.filter(hasUnit), names: names.filter(hasUnit) };
    return buildPolicy(base, ofUnit, { unit, choice });
  });
  return { base, plan, choice, limits, names, policies };
}

/** Returns the part of a cost that a policy counts; undefined if the cost does not name its unit. */
export function unitsOf(
  { unit }: { readonly unit?: string | undefined },
  cost: Cost,
): number | undefined {
  if (typeof cost === "number") return cost;
  return unit !== undefined && Object.hasOwn(cost, unit) ? cost[unit] : undefined;
}

/** Returns the units that a request takes from a policy. */
export function costOf(policy: { readonly unit?: string | undefined }, cost: Cost = 1): number {
  return unitsOf(policy, cost) ?? (policy.unit === undefined ? 1 : 0);
}

/** Whether `cost` fits all limits that can deny it, so that they allow it once enough units are available. */
export function couldAllow({ policies }: LimitSet, cost: Cost): boolean {
  return policies.every((policy) => policy.shadow || !isNever(policy, costOf(policy, cost)));
}

/** Sorts the numbers of limits, which come by unit, into the order in which the limits were written. */
export function inOrderOf<Named extends { name: string }>(
  { names }: LimitSet,
  limits: Named[],
): Named[] {
  return limits.sort((a, b) => names.indexOf(a.name) - names.indexOf(b.name));
}
