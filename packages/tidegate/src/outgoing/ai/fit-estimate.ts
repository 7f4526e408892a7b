// Lowers the estimate of a call that is larger than a limit. Such a reservation could never be granted.

import type { Decision } from "../../decisions/decision.ts";
import type { LimitDescription, PolicyDescription } from "../../limiter.ts";
import { type CallCost, mapUnits } from "./tokens.ts";

/** Returns the limits that have denied a reservation, with the size that really applied. */
export function deniedLimits(
  { parts = [] }: Decision,
  policies: PolicyDescription[],
): LimitDescription[] {
  return parts.flatMap((part, index) => {
    const described = policies[index]!.limits.find(({ name }) => name === part?.limitName);
    return described && !part!.allowed ? { ...described, limit: part!.limit } : [];
  });
}

/**
 * Returns each policy's cost. An estimate is lowered to the limits, so that an unused key is never denied for it. The
 * smallest limit lowers it for all: otherwise one user could take an organisation's whole budget, and abort.
 */
export function fit(estimate: CallCost, policies: PolicyDescription[]): CallCost[] {
  const common = policies
    .flatMap(({ limits, shadow }) => (shadow ? [] : limits))
    .reduce(lower, estimate);
  return policies.map(({ limits }) => {
    const cost = { ...common };
    for (const { unit = "", limit, soft } of limits) {
      if (!soft && limit > 0 && cost[unit]! > limit) cost[unit] = limit;
    }
    return cost;
  });
}

/** Lowers all units in proportion until they fit a limit. None falls to 0, which even a used-up limit would allow. */
export function lower(cost: CallCost, { unit = "", limit, soft }: LimitDescription): CallCost {
  const part = !soft && limit > 0 && cost[unit]! > limit ? limit / cost[unit]! : 1;
  return mapUnits(cost, (amount) => amount && Math.max(Math.round(amount * part), 1));
}
