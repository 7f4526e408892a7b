// Limits that a request or an override chooses: the plans of a policy, and lists that requests bring along.

import type { Limit } from "../algorithms/algorithms.ts";
import type { CompiledLimit } from "../algorithms/dispatch.ts";
import { compileLimits } from "../algorithms/limits.ts";
import { type ErrorCode, TidegateError } from "../errors.ts";
import { didYouMean, isRecord, joinWords, optionError, validateName } from "../options/options.ts";
import { type FieldName, invalid, pathOf, show } from "../options/problem.ts";
import { memoize } from "../platform/memoize.ts";
import { createLimitSet, type LimitSet } from "./limit-set.ts";
import { readLimits } from "./policy.ts";
import type { PolicyOptions } from "./policy-options.ts";
import { type LimitChoice, requestError } from "./request.ts";

/** The limits of each plan, as a request chooses them and as an override assigns them. */
export type Plans = ReadonlyMap<string, { readonly chosen: LimitSet; readonly assigned: LimitSet }>;

/** Lists of requests that are cached for one policy. Each takes a few kilobytes. */
const MAX_LISTS = 1_000;
/** Maximum length of such a list as JSON. Stores keep it with the key. */
const MAX_LIST_LENGTH = 2_000;

/** @throws TidegateError INVALID_OPTION */
export function createPlans(standard: LimitSet, plans: PolicyOptions["plans"] = {}): Plans {
  const { name } = standard.base;
  const path = ["policies", name, "plans"];
  if (!isRecord(plans))
    throw optionError(path, "an object with a list of limits for each plan", plans);
  return new Map(
    Object.entries(plans).map(([plan, written]) => {
      const limits = readLimits(name, [...path, plan], written);
      const assigned = createLimitSet(
        { ...standard, plan: validateName([...path, plan], plan) },
        limits,
      );
      return [plan, { assigned, chosen: createLimitSet({ ...assigned, choice: plan }, limits) }];
    }),
  );
}

/** @throws TidegateError with `code` if there is no such plan. */
export function findPlan(plans: Plans, field: FieldName, name: string, code?: ErrorCode) {
  const plan = plans.get(name);
  if (plan !== undefined) return plan;
  const names = [...plans.keys()];
  const expected = names.length > 0 ? joinWords(names) : "left out: the policy has no plans";
  const remedy = didYouMean(name, names);
  const isUnknownPlan = typeof name === "string";
  throw invalid({ path: pathOf(field), expected, got: show(name), remedy, isUnknownPlan }, code);
}

/**
 * Creates a function that returns the limits of a request. Equal lists get the same result, because cached
 * denials compare policies by reference.
 */
export function createChooser(standard: LimitSet, plans: Plans): (choice: LimitChoice) => LimitSet {
  const lists = new Map<string, LimitSet>();
  const ofList = memoize((limits: readonly Limit[]) => {
    const choice = encodeChoice(limits);
    const known = lists.get(choice);
    if (known !== undefined) return known;
    const { name } = standard.base;
    const read = readLimits(name, "limits", limits);
    const marked = read.limits.map((limit) => {
      const isUsual = idsBeside(limit, read.limits) === idsBeside(limit, standard.limits);
      // A rule with the name of the policy stands for its single limit.
      return isUsual || limit.name === name ? limit : { ...limit, isOwnRule: true };
    });
    const set = createLimitSet({ ...standard, choice }, { ...read, limits: marked });
    if (lists.size >= MAX_LISTS) lists.clear();
    lists.set(choice, set);
    return set;
  });
  return ({ plan, limits }) => {
    if (limits === undefined)
      return plan === undefined
        ? standard
        : findPlan(plans, "plan", plan, "INVALID_REQUEST").chosen;
    if (plan !== undefined) throw requestError("plan", "left out if the request has limits", plan);
    try {
      return ofList(limits);
    } catch (error) {
      throw error instanceof TidegateError ? invalid(error.problem!, "INVALID_REQUEST") : error;
    }
  };
}

/** Returns the ids of the limits that would share a state with a limit. */
function idsBeside({ unit }: CompiledLimit, limits: readonly CompiledLimit[]): string {
  return limits.flatMap((limit) => (limit.unit === unit ? limit.id : [])).join();
}

/** Returns limits as JSON; "" if they are so wrong that they have none. */
export function stringifyLimits(limits: readonly Limit[]): string {
  try {
    return JSON.stringify(limits) ?? "";
  } catch {
    return "";
  }
}

/** Returns a list of limits as a Policy.choice. */
function encodeChoice(limits: readonly Limit[]): string {
  const text = stringifyLimits(limits);
  if (text.startsWith("[") && text.length <= MAX_LIST_LENGTH && !/[^ -~]/.test(text)) return text;
  compileLimits(limits);
  throw optionError("limits", `at most ${MAX_LIST_LENGTH} ASCII characters as JSON`, limits);
}

/** Returns the request's choice that a Policy.choice stands for. */
export function readChoice(choice: string): LimitChoice {
  return choice.startsWith("[") ? { limits: JSON.parse(choice) } : { plan: choice };
}

/** Returns a policy's own limits, and then those of each plan. */
export function limitSetsOf(standard: LimitSet, plans: Plans): LimitSet[] {
  return [standard, ...Array.from(plans.values(), ({ assigned }) => assigned)];
}
