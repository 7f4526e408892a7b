// The two ways in which a request gets other limits than its policy's own: it names one of the policy's plans, such as
// "pro", or it brings a list of limits, as from a database.
//
// A store keeps this choice with the key, so that a later call can find the limits of the key's last
// check. For that, the LimitChoice of the request becomes a string, the `choice` of its LimitSet:
//
//   {}                  ""
//   { plan: "pro" }     "pro"
//   { limits: [...] }   the list as JSON, which begins with "["

import { type ErrorCode, TidegateError } from "../errors.ts";
import { didYouMean, isRecord, joinWords, optionError, validateName } from "../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../options/problem.ts";
import { createLimitSet, type LimitSet } from "./limit-set.ts";
import { readLimits } from "./named-limits.ts";
import type { PolicyOptions } from "./policy-options.ts";
import { type LimitChoice, requestError } from "./request.ts";
import { createListCache } from "./request-limits.ts";

/** The limits of a plan, in two sets that differ only in their `choice`. */
export interface Plan {
  /** For a request that names the plan. Its `choice` is that name. */
  readonly chosen: LimitSet;
  /** For a key to which an override assigns the plan. The request has chosen nothing, so its `choice` is "". */
  readonly assigned: LimitSet;
}

export type Plans = ReadonlyMap<string, Plan>;

/**
 * Compiles the option `plans`.
 * @throws TidegateError INVALID_OPTION
 */
export function createPlans(policyLimits: LimitSet, written: PolicyOptions["plans"] = {}): Plans {
  const { base, choice } = policyLimits;
  const path = ["policies", base.name, "plans"];
  if (!isRecord(written)) {
    throw optionError(path, "an object with a list of limits for each plan", written);
  }

  const plans = new Map<string, Plan>();
  for (const [plan, list] of Object.entries(written)) {
    const limits = readLimits(base.name, [...path, plan], list);
    validateName([...path, plan], plan);
    base.validateLimits?.([...path, plan], limits.limits);
    plans.set(plan, {
      assigned: createLimitSet({ base, plan, choice }, limits),
      chosen: createLimitSet({ base, plan, choice: plan }, limits),
    });
  }
  return plans;
}

/** @throws TidegateError with `code` if there is no such plan. */
export function findPlan(plans: Plans, field: FieldName, name: string, code?: ErrorCode): Plan {
  const plan = plans.get(name);
  if (plan !== undefined) return plan;

  const names = [...plans.keys()];
  const expected = names.length > 0 ? joinWords(names) : "left out: the policy has no plans";
  const remedy = didYouMean(name, names);
  // A caller in JavaScript may pass anything. Only a string can be the name of a plan that is missing.
  const isUnknownPlan = typeof name === "string";
  throw invalid({ path: pathOf(field), expected, got: show(name), remedy, isUnknownPlan }, code);
}

/** Creates a function that returns the limits that a request chooses, or else `policyLimits`. */
export function createChooser(
  policyLimits: LimitSet,
  plans: Plans,
): (request: LimitChoice) => LimitSet {
  const limitSetOfList = createListCache(policyLimits);

  return ({ plan, limits }) => {
    if (limits === undefined) {
      if (plan === undefined) return policyLimits;
      return findPlan(plans, "plan", plan, "INVALID_REQUEST").chosen;
    }
    if (plan !== undefined) throw requestError("plan", "left out if the request has limits", plan);

    try {
      return limitSetOfList(limits);
    } catch (error) {
      // A wrong limit is usually an invalid option, but here it is a part of the request.
      throw error instanceof TidegateError ? invalid(error.problem!, "INVALID_REQUEST") : error;
    }
  };
}

/** Returns a policy's own limits, and then those of each plan. */
export function limitSetsOf(policyLimits: LimitSet, plans: Plans): LimitSet[] {
  return [policyLimits, ...Array.from(plans.values(), ({ assigned }) => assigned)];
}
