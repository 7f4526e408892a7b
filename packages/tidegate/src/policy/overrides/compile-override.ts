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
import { readLimits } from "../named-limits.ts";
import { findPlan, isListChoice, limitSetsOf, type Plans } from "../plans.ts";
import type { OverrideOptions } from "../policy-options.ts";
import { findReplaced, findReplacedRule, pinLimits } from "./replaced-limits.ts";

/** The plan and limits of an override, compiled for its policy. */
export interface OverrideLimits {
  /** The limits in force for a request that chooses none. */
  readonly limits: LimitSet;
  /** Returns the limits in force for any request. `chosen` are those of the request, or else of the policy. */
  readonly over: (chosen: LimitSet) => LimitSet;

  // Only an override that replaces single limits has these two.
  /** The ids of the limits that it replaces, in the policy or in a plan. */
  readonly replaced?: readonly string[];
  /** Returns its limits, each named after the limit that it replaces; undefined if they need no change. */
  readonly pin?: (field: FieldName) => readonly Limit[] | undefined;
}

/** The limits of an override. `written[i]` is the source of `compiled[i]`. */
interface Replacements {
  readonly compiled: readonly CompiledLimit[];
  readonly written: readonly Limit[];
  /** Their path, for errors. */
  readonly field: FieldName;
}

/**
 * @param standard the policy's own limits.
 * @throws TidegateError INVALID_OPTION if the plan or the limits do not fit the policy.
 */
export function compileOverride(
  field: FieldName,
  { plan, limits: written, only }: OverrideOptions,
  standard: LimitSet,
  plans: Plans,
): OverrideLimits {
  const underlying =
    plan === undefined ? standard : findPlan(plans, pathOf(field, "plan"), plan).assigned;
  if (written === undefined) return forEveryRequest(underlying);

  const limitsField = pathOf(field, "limits");
  const own = readLimits(standard.base.name, limitsField, written);
  if (only) return forEveryRequest(createLimitSet(standard, own));

  // The caller may change its list later, so keep a copy.
  const copy = written.map((limit) => ({ ...limit }));
  const replacements = {
    compiled: own.limits,
    written: copy.flatMap(validateLimit),
    field: limitsField,
  };
  const applyTo = (set: LimitSet) => replaceLimits(set, replacements, standard);

  // If a plan would get too many limits, throw now instead of at its first request.
  const targets = plan === undefined ? limitSetsOf(standard, plans) : [underlying];
  for (const target of targets) {
    if (target.limits.length + own.limits.length > MAX_LIMITS) applyTo(target);
  }

  const limits = applyTo(underlying);
  const applyToChosen = memoize(applyTo);
  const hasCounterpart = (limit: CompiledLimit) =>
    targets.some((target) => findReplaced(target.limits, limit) >= 0);
  let pinned: { limits: Limit[] | undefined } | undefined;
  return {
    limits,
    over(chosen) {
      // The plan of an override wins over the choice of a request.
      const isChoiceInForce = plan === undefined && chosen.choice !== "";
      return isChoiceInForce ? applyToChosen(chosen) : limits;
    },
    replaced: own.limits.filter(hasCounterpart).map(({ id }) => id),
    pin(overrideField) {
      pinned ??= { limits: pinLimits(pathOf(overrideField, "limits"), copy, targets) };
      return pinned.limits;
    },
  };
}

function forEveryRequest(limits: LimitSet): OverrideLimits {
  return { limits, over: () => limits };
}

/** Each replacement takes the place of its counterpart in `set`. Without one, it is added if it has a name. */
function replaceLimits(set: LimitSet, replacements: Replacements, standard: LimitSet): LimitSet {
  const policy = { name: standard.base.name, limits: standard.limits };
  const limits = [...set.limits];
  const names = [...set.names];

  for (const [position, limit] of replacements.compiled.entries()) {
    const index = isListChoice(set.choice)
      ? findReplacedRule(set.limits, replacements.written[position]!, policy)
      : findReplaced(set.limits, limit);

    const counterpart = limits[index];
    if (counterpart !== undefined) {
      limits[index] = withIdentityOf(counterpart, limit);
    } else if (limit.name !== undefined) {
      limits.push(limit);
      // Decisions may already show this name, derived for a limit that has none.
      names.push(names.includes(limit.name) ? `${limit.name}-override` : limit.name);
    }
  }

  const isUnchanged = limits.every((limit, index) => limit === set.limits[index]);
  if (isUnchanged) return set;

  if (limits.length > MAX_LIMITS) {
    const expected = `at most ${MAX_LIMITS} limits together with those that stay in force`;
    const remedy = "set only: true, or replace some by name";
    throw optionError(replacements.field, expected, limits.length, remedy);
  }
  return createLimitSet(set, { limits, names });
}

/** Counts follow the id of their limit, so with the identity of its counterpart, a replacement keeps the count. */
function withIdentityOf(
  { id, name, isOwnRule }: CompiledLimit,
  limit: CompiledLimit,
): CompiledLimit {
  return Object.freeze(isOwnRule ? { ...limit, id, name, isOwnRule } : { ...limit, id, name });
}
