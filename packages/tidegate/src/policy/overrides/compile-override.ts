// Compiles the plan and the limits of an override, which is an exception for some keys of a policy.
//
// The limits of an override do not replace the whole list. Each replaces only its counterpart, the limit with the same
// id, and the others stay in force. Example: a policy has the limits "burst" and "month". An override with a larger
// "month" leaves "burst" as the policy, or the plan of each request, has it.

import { type FieldName, pathOf } from "../../options/problem.ts";
import { memoize } from "../../platform/memoize.ts";
import { createLimitSet, type LimitSet } from "../limit-set.ts";
import { readLimits } from "../named-limits.ts";
import { findPlan, limitSetsOf, type Plans } from "../plans.ts";
import type { OverrideOptions } from "../policy-options.ts";
import { applyTo, type Replacements, readReplacements, requireRoom } from "./apply-replacements.ts";
import { type PinnedLimits, pinLimits } from "./pin-limits.ts";
import { findCounterpart } from "./replaced-limits.ts";

/** The plan and limits of an override, compiled for its policy. */
export interface OverrideLimits {
  /** The limits in force for a request that chooses none. */
  readonly limits: LimitSet;
  /** Returns the limits in force for any request. `chosen` are those of the request, or else of the policy. */
  readonly over: (chosen: LimitSet) => LimitSet;

  // Only an override that replaces single limits has these two.
  /** The ids of the limits that it replaces, in the policy or in a plan. */
  readonly replaced?: readonly string[];
  /** Returns its limits, each named after the limit that it replaces. `field` is the path of the override. */
  readonly pin?: (field: FieldName) => PinnedLimits;
}

/**
 * @throws TidegateError INVALID_OPTION if the plan or the limits do not fit the policy.
 */
export function compileOverride(
  field: FieldName,
  { plan, limits, only }: OverrideOptions,
  policyLimits: LimitSet,
  plans: Plans,
): OverrideLimits {
  const planLimits =
    plan === undefined ? undefined : findPlan(plans, pathOf(field, "plan"), plan).assigned;
  if (limits === undefined) return forEveryRequest(planLimits ?? policyLimits);

  const limitsField = pathOf(field, "limits");
  // With `only`, they do replace the whole list.
  if (only) {
    return forEveryRequest(
      createLimitSet(policyLimits, readLimits(policyLimits.base.name, limitsField, limits)),
    );
  }

  const replacements = readReplacements(limitsField, limits, policyLimits);
  return planLimits === undefined
    ? replaceInChosenLimits(replacements, plans)
    : replaceInPlan(replacements, planLimits);
}

function forEveryRequest(limits: LimitSet): OverrideLimits {
  return { limits, over: () => limits };
}

/** The plan of an override wins over the choice of a request, so all requests get the same limits. */
function replaceInPlan(replacements: Replacements, plan: LimitSet): OverrideLimits {
  const limits = applyTo(plan, replacements);
  return { ...forEveryRequest(limits), ...describeCounterparts([plan], replacements) };
}

/** Without a plan, an override applies to the limits that each request chooses. */
function replaceInChosenLimits(replacements: Replacements, plans: Plans): OverrideLimits {
  // If a plan would get too many limits, throw now instead of at its first request.
  const sets = limitSetsOf(replacements.policyLimits, plans);
  for (const set of sets) requireRoom(set, replacements);

  const limits = applyTo(replacements.policyLimits, replacements);
  const applyToChosen = memoize((chosen: LimitSet) => applyTo(chosen, replacements));
  return {
    limits,
    over(chosen) {
      const isChosenByRequest = chosen.choice !== "";
      return isChosenByRequest ? applyToChosen(chosen) : limits;
    },
    ...describeCounterparts(sets, replacements),
  };
}

/** Returns the two members of OverrideLimits that tell which limits of these sets the replacements refer to. */
function describeCounterparts(
  sets: readonly LimitSet[],
  { source, items }: Replacements,
): Required<Pick<OverrideLimits, "replaced" | "pin">> {
  const replaced = items
    .filter(({ compiled }) => sets.some((set) => findCounterpart(set.limits, compiled) >= 0))
    .map(({ compiled }) => compiled.id);

  // To "pin" a limit is to name it after its counterpart. Only a new override needs that, and it may throw, so it is
  // done on demand. Equal overrides share the result.
  let pinned: PinnedLimits | undefined;
  function pin(field: FieldName): PinnedLimits {
    pinned ??= pinLimits(pathOf(field, "limits"), source, sets);
    return pinned;
  }
  return { replaced, pin };
}
