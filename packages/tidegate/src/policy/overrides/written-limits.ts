// Lists the limits that are in force for a key, after its plan and its override, in the form in which users write them.
// Tools use this to show or compare limits. Decisions use the compiled form, which compile-override.ts builds.

import type { Limit } from "../../algorithms/algorithms.ts";
import { compileLimits, readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { type BillingDay, findStartsOn, readBillingDay } from "../billing-day.ts";
import type { PolicyOptions } from "../policy-options.ts";
import type { LimitChoice } from "../request.ts";
import type { ChangedOverride } from "./overrides.ts";
import { placeReplacement } from "./replaced-limits.ts";

/**
 * Returns the limits in force. Each has its id as its `name`, such as "/1m" for an unnamed limit per minute.
 * @param choice the plan of the override, or else the plan or the limits of the request.
 */
export function writtenLimits(
  policyName: string,
  policy: PolicyOptions,
  choice: LimitChoice,
  override: Omit<ChangedOverride, "key"> = {},
): Limit[] {
  const { limits: replacements = [], only, off = [] } = override;
  if (only) return withIdsAsNames(replacements);

  const chosen = choice.limits ?? policy.plans?.[choice.plan ?? ""] ?? policy.limits;
  const inForce = withIdsAsNames(chosen);
  const limits = compileLimits(inForce);
  if (replacements.length === 0 && off.length === 0) return inForce;

  const inPlaceOf = choice.limits
    ? { name: policyName, limits: compileLimits(policy.limits) }
    : undefined;
  for (const written of withIdsAsNames(replacements)) {
    const compiled = compileLimits([written])[0]!;
    const place = placeReplacement({ written, compiled }, { limits, inPlaceOf });
    if (place === "added") {
      inForce.push(written);
    } else if (place !== "unused") {
      inForce[place] = { ...written, name: limits[place]!.id };
    }
  }
  const switchedOn = inForce.filter(({ name }) => !off.includes(name!));
  return switchedOn.length > 0 ? switchedOn : inForce;
}

/** Returns a limit as a billing day moves it. */
export function writtenOnBillingDay(limit: Limit, billingDay: BillingDay | undefined): Limit {
  if (billingDay === undefined || limit.algorithm !== "calendar-window") return limit;
  if (limit.per !== "month" && limit.per !== "year") return limit;

  const day = readBillingDay("billingDay", billingDay);
  return { ...limit, startsOn: findStartsOn(limit.per, limit.startsOn, day) };
}

/** Also splits each burst into its two token buckets. */
function withIdsAsNames(limits: readonly Limit[]): Limit[] {
  return limits.flatMap(validateLimit).map((limit) => ({ ...limit, name: readLimitId(limit) }));
}
