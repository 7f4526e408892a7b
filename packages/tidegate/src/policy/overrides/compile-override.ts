// Compiles the plan and the limits of an override, which is an exception for some keys of a policy.
//
// The limits of an override do not replace the whole list. Each replaces only its counterpart, the limit with the same
// id, and the others stay in force. Example: a policy has the limits "burst" and "month". An override with a larger
// "month" leaves "burst" as the policy, or the plan of each request, has it.

import type { Limit } from "../../algorithms/algorithms.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { MAX_LIMITS, validateLimit } from "../../algorithms/limits.ts";
import { optionError } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { memoize } from "../../platform/memoize.ts";
import { createLimitSet, type LimitSet } from "../limit-set.ts";
import { type NamedLimits, readLimits } from "../named-limits.ts";
import { findPlan, limitSetsOf, type Plans } from "../plans.ts";
import type { OverrideOptions } from "../policy-options.ts";
import { isListChoice } from "../request-limits.ts";
import { type PinnedLimits, pinLimits } from "./pin-limits.ts";
import { findCounterpart, placeReplacement, type Replacement } from "./replaced-limits.ts";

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

/** The limits of an override that replaces single limits. */
interface Replacements {
  /** As the user wrote them. A burst is one limit here, but two of `items`. */
  readonly source: readonly Limit[];
  readonly items: readonly Replacement[];
  /** Their path, for errors. */
  readonly field: FieldName;
  /** The policy's own limits, as opposed to those of a plan. */
  readonly policyLimits: LimitSet;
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

function readReplacements(
  field: FieldName,
  limits: readonly Limit[],
  policyLimits: LimitSet,
): Replacements {
  const compiled = readLimits(policyLimits.base.name, field, limits).limits;

  // The caller may change its list later, so keep a copy.
  const source = limits.map((limit) => ({ ...limit }));
  const items = source
    .flatMap(validateLimit)
    .map((written, index) => ({ written, compiled: compiled[index]! }));
  return { source, items, field, policyLimits };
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
  for (const set of sets) {
    const mayExceed = set.limits.length + replacements.items.length > MAX_LIMITS;
    if (mayExceed) rejectTooMany(replacements.field, replaceLimits(set, replacements));
  }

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

/** Returns the limits in force; `set` itself if no replacement affects it. */
function applyTo(set: LimitSet, replacements: Replacements): LimitSet {
  const inForce = replaceLimits(set, replacements);
  const isUnchanged = inForce.limits.every((limit, index) => limit === set.limits[index]);
  if (isUnchanged) return set;

  rejectTooMany(replacements.field, inForce);
  return createLimitSet(set, inForce);
}

function rejectTooMany(field: FieldName, { limits }: NamedLimits): void {
  if (limits.length <= MAX_LIMITS) return;

  const expected = `at most ${MAX_LIMITS} limits together with those that stay in force`;
  throw optionError(field, expected, limits.length, "set only: true, or replace some by name");
}

function replaceLimits(set: LimitSet, { items, policyLimits }: Replacements): NamedLimits {
  const policy = { name: policyLimits.base.name, limits: policyLimits.limits };
  const isBroughtByRequest = isListChoice(set.choice);
  const target = { limits: set.limits, inPlaceOf: isBroughtByRequest ? policy : undefined };

  const limits = [...set.limits];
  const names = [...set.names];
  for (const replacement of items) {
    const { compiled } = replacement;
    const place = placeReplacement(replacement, target);
    if (place === "added") {
      // An added limit has its name as its id. Decisions may already show that name for a limit that has none.
      limits.push(compiled);
      names.push(names.includes(compiled.id) ? `${compiled.id}-override` : compiled.id);
    } else if (place !== "unused") {
      limits[place] = withIdentityOf(limits[place]!, compiled);
    }
  }
  return { limits, names };
}

/** Counts follow the id of their limit, so with the identity of its counterpart, a replacement keeps the count. */
function withIdentityOf(
  { id, name, isOwnRule }: CompiledLimit,
  limit: CompiledLimit,
): CompiledLimit {
  return Object.freeze(isOwnRule ? { ...limit, id, name, isOwnRule } : { ...limit, id, name });
}
