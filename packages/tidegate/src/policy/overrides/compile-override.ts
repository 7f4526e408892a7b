// Compiles the plan and the limits of an override, which is an exception for some keys of a policy.
//
// The limits of an override do not replace the whole list. Each replaces only its counterpart, the limit with the same
// id, and the others stay in force. Example: a policy has the limits "burst" and "month". An override with a larger
// "month" leaves "burst" as the policy, or the plan of each request, has it.
//
//   the override has        a request is decided by
//   a plan                  that plan
//   limits, with `only`     those limits alone
//   a plan and limits       that plan, with these replacements
//   just limits             what the request has chosen, with these replacements

import { type FieldName, pathOf } from "../../options/problem.ts";
import { memoize } from "../../platform/memoize.ts";
import { createLimitSet, type LimitSet } from "../limit-set.ts";
import { readLimits } from "../named-limits.ts";
import { findPlan, limitSetsOf, type Plans } from "../plans.ts";
import { applyTo, type Replacements, readReplacements, requireRoom } from "./apply-replacements.ts";
import type { ChangedOverride } from "./overrides.ts";
import { type PinnedLimits, pinLimits } from "./pin-limits.ts";
import { findCounterpart } from "./replaced-limits.ts";

/** The plan and limits of an override, compiled for its policy. */
export interface OverrideLimits {
  /** The limits in force for a request that chooses none. */
  readonly limits: LimitSet;
  /** Returns the limits in force for any request. `chosen` are those of the request, or else of the policy. */
  readonly limitsFor: (chosen: LimitSet) => LimitSet;

  // Only an override that replaces single limits has these two.
  /** The ids of the limits that it replaces, in the policy or in a plan. */
  readonly replaced?: readonly string[];
  /**
   * "Pins" its limits: names each after its counterpart, so that a later version of the policy cannot redirect it.
   * @param field the path of the override. It serves only for errors, so equal overrides share one result.
   */
  readonly pin?: (field: FieldName) => PinnedLimits;
}

/**
 * @throws TidegateError INVALID_OPTION if the plan or the limits do not fit the policy.
 */
export function compileOverride(
  field: FieldName,
  { plan, limits, only, off }: ChangedOverride,
  policyLimits: LimitSet,
  plans: Plans,
): OverrideLimits {
  const namedPlan = plan === undefined ? undefined : findPlan(plans, pathOf(field, "plan"), plan);
  // A plan has two forms: as a request chooses it, and as an override assigns it.
  const planLimits = namedPlan?.assigned;
  if (!limits && !off) return forEveryRequest(planLimits ?? policyLimits);

  const limitsField = pathOf(field, "limits");
  if (only) {
    const wholeList = readLimits(policyLimits.base.name, limitsField, limits!);
    policyLimits.base.validateLimits?.(limitsField, wholeList.limits);
    return forEveryRequest(createLimitSet(policyLimits, wholeList));
  }

  const replacements = readReplacements(limitsField, { limits, off }, policyLimits);
  return planLimits === undefined
    ? replaceInChosenLimits(replacements, plans)
    : replaceInPlan(replacements, planLimits);
}

function forEveryRequest(limits: LimitSet): OverrideLimits {
  return { limits, limitsFor: () => limits };
}

/** The plan of an override wins over the choice of a request, so all requests get the same limits. */
function replaceInPlan(replacements: Replacements, plan: LimitSet): OverrideLimits {
  const limits = applyTo(plan, replacements);
  return {
    limits,
    limitsFor: () => limits,
    replaced: listReplacedIds([plan], replacements),
    pin: createPin([plan], replacements),
  };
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
    limitsFor(chosen) {
      // `choice` is empty unless the request has named a plan or brought its own limits.
      const isChosenByRequest = chosen.choice !== "";
      return isChosenByRequest ? applyToChosen(chosen) : limits;
    },
    replaced: listReplacedIds(sets, replacements),
    pin: createPin(sets, replacements),
  };
}

/** Returns the ids of the replacements that have a counterpart in any of these sets. */
function listReplacedIds(sets: readonly LimitSet[], { items }: Replacements): string[] {
  return items
    .filter(({ compiled }) => sets.some((set) => findCounterpart(set.limits, compiled) >= 0))
    .map(({ compiled }) => compiled.id);
}

/** Only a new override is pinned, and that may throw, so it is done on demand. */
function createPin(sets: readonly LimitSet[], { source }: Replacements) {
  let pinned: PinnedLimits | undefined;
  return (fieldForErrors: FieldName): PinnedLimits => {
    pinned ??= pinLimits(pathOf(fieldForErrors, "limits"), source, sets);
    return pinned;
  };
}
