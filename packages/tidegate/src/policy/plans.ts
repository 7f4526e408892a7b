// The two ways in which a request gets other limits than its policy's own: it names one of the policy's plans, such as
// "pro", or it brings a list of limits, as from a database.
//
// A store keeps this choice with the key, so that a later call can find the limits under which the key was last
// charged. For that, the LimitChoice of the request becomes a string, the `choice` of its LimitSet:
//
//   {}                  ""
//   { plan: "pro" }     "pro"
//   { limits: [...] }   the list as JSON, which begins with "["

import type { Limit } from "../algorithms/algorithms.ts";
import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { compileLimits } from "../algorithms/limits.ts";
import { type ErrorCode, TidegateError } from "../errors.ts";
import { didYouMean, isRecord, joinWords, optionError, validateName } from "../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../options/problem.ts";
import { memoize } from "../platform/memoize.ts";
import { createLimitSet, type LimitSet } from "./limit-set.ts";
import { readLimits } from "./named-limits.ts";
import type { PolicyOptions } from "./policy-options.ts";
import { type LimitChoice, requestError } from "./request.ts";

/** The limits of a plan, in two sets that differ only in their `choice`. */
export interface Plan {
  /** For a request that names the plan. Its `choice` is that name. */
  readonly chosen: LimitSet;
  /** For a key to which an override assigns the plan. The request has chosen nothing, so its `choice` is "". */
  readonly assigned: LimitSet;
}

export type Plans = ReadonlyMap<string, Plan>;

/** How many lists that requests have brought are cached for one policy. Each takes a few kilobytes. */
const MAX_CACHED_LISTS = 1_000;
/** Maximum length of such a list as JSON. */
const MAX_LIST_LENGTH = 2_000;
const PRINTABLE_ASCII = /^[ -~]*$/;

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

/**
 * Creates a function that compiles the list of a request. It looks for the same array first, and then for an equal one.
 * Equal lists must get the same result, because cached denials compare policies by reference.
 */
function createListCache(policyLimits: LimitSet): (list: readonly Limit[]) => LimitSet {
  const byChoice = new Map<string, LimitSet>();
  return memoize((list: readonly Limit[]) => {
    const choice = encodeChoice(list);
    const cached = byChoice.get(choice);
    if (cached !== undefined) return cached;

    const set = compileList(policyLimits, list, choice);
    if (byChoice.size >= MAX_CACHED_LISTS) byChoice.clear();
    byChoice.set(choice, set);
    return set;
  });
}

function compileList(policyLimits: LimitSet, list: readonly Limit[], choice: string): LimitSet {
  const { limits, names } = readLimits(policyLimits.base.name, "limits", list);
  const marked = limits.map((limit) =>
    isVersionOfPolicy(limit, limits, policyLimits) ? limit : { ...limit, isOwnRule: true },
  );
  return createLimitSet({ ...policyLimits, choice }, { limits: marked, names });
}

/**
 * Whether a limit in a request's list is another version of a limit of the policy, whose count it may continue.
 * Otherwise it is a rule of its own. Example: the policy "api" has 100 a minute. A list with 500 a minute has the same
 * ids, so it is a version. A list with 10 a second is not, unless that limit is named "api".
 */
function isVersionOfPolicy(
  limit: CompiledLimit,
  list: readonly CompiledLimit[],
  policyLimits: LimitSet,
): boolean {
  const hasPolicyIds = idsOfUnit(list, limit.unit) === idsOfUnit(policyLimits.limits, limit.unit);
  return hasPolicyIds || limit.name === policyLimits.base.name;
}

/** The limits of one unit share a state. Returns their ids, as one string to compare. */
function idsOfUnit(limits: readonly CompiledLimit[], unit: string | undefined): string {
  const ofUnit = limits.filter((limit) => limit.unit === unit);
  return ofUnit.map(({ id }) => id).join();
}

/** Returns the choice that stands for a list of limits. */
function encodeChoice(limits: readonly Limit[]): string {
  const json = stringifyLimits(limits);
  if (isListChoice(json) && json.length <= MAX_LIST_LENGTH && PRINTABLE_ASCII.test(json)) {
    return json;
  }

  // If a limit is invalid, its own error is more helpful.
  compileLimits(limits);
  throw optionError("limits", `at most ${MAX_LIST_LENGTH} ASCII characters as JSON`, limits);
}

/** Returns the fields of a request that a stored choice stands for. */
export function readChoice(choice: string): LimitChoice {
  return isListChoice(choice) ? { limits: JSON.parse(choice) } : { plan: choice };
}

/** Whether a choice is a list that a request has brought. The name of a plan cannot begin with a bracket. */
export function isListChoice(choice: string): boolean {
  return choice.startsWith("[");
}

/** Returns limits as JSON. They have not been checked yet, so the result is "" for a value that has no JSON. */
export function stringifyLimits(limits: readonly Limit[]): string {
  try {
    return JSON.stringify(limits) ?? "";
  } catch {
    return "";
  }
}

/** Returns a policy's own limits, and then those of each plan. */
export function limitSetsOf(policyLimits: LimitSet, plans: Plans): LimitSet[] {
  return [policyLimits, ...Array.from(plans.values(), ({ assigned }) => assigned)];
}
