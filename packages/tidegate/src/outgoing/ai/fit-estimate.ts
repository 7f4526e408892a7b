// A model call reserves its estimated cost, which assumes the longest possible answer. If that is larger than a whole
// limit, as with `max_tokens: 100_000` and a limit of 50,000, the call would be denied for ever. So we reserve less.

import type { Decision } from "../../decisions/decision.ts";
import type { LimitDescription, PolicyDescription } from "../../limiter.ts";
import { type CallCost, mapUnits } from "./call-cost.ts";

/** Returns the cost to reserve under each policy. It fits all limits, so that a key with no usage is never denied. */
export function fitEstimate(
  estimate: CallCost,
  policies: readonly PolicyDescription[],
): CallCost[] {
  // The tightest limit lowers the cost for all policies. Otherwise one user with a small limit could reserve the whole
  // budget of an organisation, and abort.
  const enforcedLimits = policies.filter(({ shadow }) => !shadow).flatMap(({ limits }) => limits);
  const common = enforcedLimits.reduce(scaleToLimit, estimate);

  // A policy in shadow mode must not affect the others, so its limits cap only its own cost.
  return policies.map(({ limits }) => limits.reduce(capAtLimit, { ...common }));
}

/** Lowers all units in proportion until they fit a limit. None falls to 0, which even a used-up limit would allow. */
export function scaleToLimit(cost: CallCost, limit: LimitDescription): CallCost {
  const unit = findExceededUnit(cost, limit);
  const factor = unit === undefined ? 1 : limit.limit / cost[unit]!;
  return mapUnits(cost, (amount) =>
    amount > 0 ? Math.max(Math.round(amount * factor), 1) : amount,
  );
}

/** Returns the limits that have denied a reservation, each with the size that the decision states. */
export function findDenyingLimits(
  { parts = [] }: Decision,
  policies: readonly PolicyDescription[],
): LimitDescription[] {
  // The decision has one part for each policy.
  return parts.flatMap((part, index) => {
    if (!part || part.allowed) return [];
    const described = policies[index]!.limits.find(({ name }) => name === part.limitName);
    return described === undefined ? [] : [{ ...described, limit: part.limit }];
  });
}

function capAtLimit(cost: CallCost, limit: LimitDescription): CallCost {
  const unit = findExceededUnit(cost, limit);
  return unit === undefined ? cost : { ...cost, [unit]: limit.limit };
}

/** Returns the unit of a limit if the cost can never fit it. A soft limit denies nothing, and 0 is meant to deny. */
function findExceededUnit(
  cost: CallCost,
  { unit, limit, soft }: LimitDescription,
): string | undefined {
  if (unit === undefined || soft || limit <= 0) return undefined;
  return cost[unit]! > limit ? unit : undefined;
}
