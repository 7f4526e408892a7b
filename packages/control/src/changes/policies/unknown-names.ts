// Finds the limits and units that an override names, but its policy lacks. That is valid, but often a mistake.

import type { OverrideOptions } from "tidegate";
import { type CompiledPolicy, compileLimits } from "tidegate/internal/options";

/** A unit, or the id of a limit, that an override has and its policy does not. */
export interface UnknownName {
  readonly kind: "unit" | "limit";
  readonly name: string;
}

export function findUnknownNames(
  policy: CompiledPolicy,
  { limits, only, plan }: Omit<OverrideOptions, "key">,
): UnknownName[] {
  if (limits === undefined) return [];

  const { limits: standard, plans } = policy;
  // `assigned` has the limits of a key that is on the plan.
  const lists = [standard, ...Array.from(plans.values(), ({ assigned }) => assigned)];
  const allLimits = lists.flatMap((list) => list.limits);
  // An override that names a plan can replace only the limits of that plan.
  const replaceable = plans.get(plan ?? "")?.assigned.limits ?? allLimits;

  const unknown: UnknownName[] = [];
  for (const { id, unit } of compileLimits(limits)) {
    const replacesLimit = replaceable.some((limit) => limit.id === id && limit.unit === unit);
    if (unit && !allLimits.some((limit) => limit.unit === unit)) {
      unknown.push({ kind: "unit", name: unit });
    } else if (!only && !replacesLimit) {
      unknown.push({ kind: "limit", name: id });
    }
  }
  return unknown;
}
