// The limits that apply to a request: those of its policy, a plan or an override. Stores count one number for each key,
// so the limits of each unit become a Policy of their own, and so do limits that are counted apart.

import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { suffixOf } from "../algorithms/limit-base.ts";
import { invalid, show } from "../options/problem.ts";
import { isNever, type NamedLimits, type Policy, policyOf } from "./policy.ts";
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
  /** One for each suffix. */
  readonly policies: readonly Policy[];
}

/** @throws TidegateError INVALID_OPTION if a setting of the policy is invalid. */
export function createLimitSet(
  { base, plan, choice }: LimitOrigin,
  { limits, names }: NamedLimits,
): LimitSet {
  const suffixes = limits.map(suffixOf);
  const policies = [...new Set(suffixes)].map((suffix) => {
    const isOwn = (_: unknown, index: number) => suffixes[index] === suffix;
    const own = { limits: limits.filter(isOwn), names: names.filter(isOwn) };
    if (own.limits.length > 1 && own.limits[0]!.algorithm === "fair-share") {
      const got = own.names.map(show).join(" and ");
      throw invalid({
        path: ["policies", base.name],
        expected: "limited by one fair share for each unit",
        got,
      });
    }
    return policyOf(base, own, {
      name: base.name + suffix,
      suffix,
      unit: own.limits[0]!.unit,
      choice,
    });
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

/** Returns the limits of `set`, with each of `others` in place of its counterpart, or added. */
export function replaceLimits(set: LimitSet, others: readonly CompiledLimit[]): NamedLimits {
  const limits = [...set.limits];
  const names = [...set.names];
  for (const [index, position] of positionsOf(set, others).entries()) {
    const limit = others[index]!;
    // With the same name, or none again, it continues the count.
    const { name, ownPeriod } = limits[position] ?? {};
    if (position >= 0)
      limits[position] = Object.freeze({ ...limit, name, ...(ownPeriod && { ownPeriod }) });
    else names[limits.push(limit) - 1] = limit.name ?? `${set.base.name}-${limits.length}`;
  }
  return { limits, names };
}

/** Returns, for each of `others`, the index of the limit that it replaces; -1 if it is added. */
export function positionsOf(
  { limits, names }: NamedLimits,
  others: readonly CompiledLimit[],
): number[] {
  // A fair share is replaced only by that of its unit, whatever their names are.
  const positions = others.map(({ name, algorithm }) => {
    const position = names.indexOf(name!);
    return [algorithm, limits[position]?.algorithm].includes("fair-share") ? -1 : position;
  });
  // A list has one limit at most that is counted apart under a suffix.
  for (const [index, limit] of others.entries())
    if (limit.name === undefined || (limit.apart !== undefined && positions[index] === -1))
      positions[index] = nearest(limits, limit, positions);
  return positions;
}

/** Returns the index of the limit with the same suffix and the nearest window, or -1. Permits match only permits. */
function nearest(
  limits: readonly CompiledLimit[],
  limit: CompiledLimit,
  taken: readonly number[],
): number {
  const distances = limits.map((old, index) => {
    const isAlike =
      suffixOf(old) === suffixOf(limit) &&
      (old.algorithm === "concurrency") === (limit.algorithm === "concurrency");
    return isAlike && !taken.includes(index)
      ? Math.abs(Math.log(old.windowUs / limit.windowUs))
      : Number.POSITIVE_INFINITY;
  });
  const least = Math.min(...distances);
  return Number.isFinite(least) ? distances.indexOf(least) : -1;
}

/** Sorts the numbers of limits, which come by unit, into the order in which the limits were written. */
export function inOrderOf<Named extends { name: string }>(
  { names }: LimitSet,
  limits: Named[],
): Named[] {
  return limits.sort((a, b) => names.indexOf(a.name) - names.indexOf(b.name));
}
