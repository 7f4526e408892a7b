// Reads one override: its key, its end, and the limits that it puts in force.

import type { Limit } from "../../algorithms/algorithms.ts";
import { compileLimits, MAX_LIMITS, readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { readInstant } from "../../options/instant.ts";
import { optionError, validateFlag, validateName, validateOptions } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { memoize } from "../../platform/memoize.ts";
import { createLimitSet, type LimitSet } from "../limit-set.ts";
import { findPlan, limitSetsOf, type Plans, stringifyLimits } from "../plans.ts";
import { readLimits } from "../policy.ts";
import type { OverrideOptions, PolicyOptions } from "../policy-options.ts";
import type { LimitChoice } from "../request.ts";
import { validatePattern } from "./key-patterns.ts";
import { findReplaced, findReplacedRule, pinLimits } from "./replaced-limits.ts";

/** The plan and limits of an override, compiled for its policy. */
export interface OverrideLimits {
  /** The limits of a request that chooses none. */
  readonly limits: LimitSet;
  /** Returns the limits in force. `chosen` are those of the request, or else of the policy. */
  readonly over: (chosen: LimitSet) => LimitSet;
  /** The ids of the limits that it replaces, in the policy or in a plan. */
  readonly replaced?: readonly string[];
  /** See pinLimits(). Absent if it replaces no single limits. */
  readonly pin?: (field: FieldName) => readonly Limit[] | undefined;
}

/** Returns a string that is equal for overrides with the same plan and limits. */
export function effectText({ plan = "", limits, only }: OverrideOptions): string {
  return limits === undefined ? plan : `${plan} ${only} ${stringifyLimits(limits)}`;
}

/**
 * Returns the limits in force under an override, as they are written. Each has its id as its `name`.
 * @param choice the plan of the override, or else the plan or the limits of the request.
 */
export function writtenLimits(
  name: string,
  { limits: standard, plans }: PolicyOptions,
  choice: LimitChoice,
  { limits = [], only }: Omit<OverrideOptions, "key"> = {},
): Limit[] {
  const read = (list: readonly Limit[]) =>
    list.flatMap(validateLimit).map((limit) => ({ ...limit, name: readLimitId(limit) }));
  if (only) return read(limits);
  const all = read(choice.limits ?? plans?.[choice.plan ?? ""] ?? standard);
  const below = compileLimits(all);
  for (const written of read(limits)) {
    const limit = compileLimits([written])[0]!;
    const index = choice.limits
      ? findReplacedRule(below, written, { name, limits: compileLimits(standard) })
      : findReplaced(below, limit);
    if (index >= 0) all[index] = { ...written, name: below[index]!.id };
    else if (limit.name !== undefined) all.push(written);
  }
  return all;
}

/**
 * Checks an override without its policy.
 * @throws TidegateError INVALID_OPTION with a path that starts with `field`.
 */
export function validateOverride(field: FieldName, override: OverrideOptions): void {
  readOverride(field, override);
  if (override.limits !== undefined) readLimits("p", pathOf(field, "limits"), override.limits);
}

const OPTIONS = ["key", "plan", "limits", "only", "unlimited", "blocked", "until"];

/** Checks an override, except for its limits. Returns its end in microseconds since the epoch. */
export function readOverride(field: FieldName, override: OverrideOptions): number {
  validateOptions(field, override, OPTIONS);
  const { key, plan, limits } = override;
  const untilUs = readInstant(pathOf(field, "until"), override.until);
  const unlimited = validateFlag(pathOf(field, "unlimited"), override.unlimited);
  const blocked = validateFlag(pathOf(field, "blocked"), override.blocked);
  if (plan !== undefined) validateName(pathOf(field, "plan"), plan);
  if (
    [plan !== undefined || limits !== undefined, unlimited, blocked].filter(Boolean).length !== 1
  ) {
    const expected =
      "an override with exactly one of plan or limits, unlimited: true and blocked: true";
    throw optionError(field, expected, override);
  }
  const only = validateFlag(pathOf(field, "only"), override.only);
  if (only && (limits === undefined || plan !== undefined))
    throw optionError(pathOf(field, "only"), "left out unless there are limits and no plan", only);
  validatePattern(pathOf(field, "key"), key);
  return untilUs;
}

/** @throws TidegateError INVALID_OPTION if the plan or the limits do not fit the policy. */
export function compileOverride(
  field: FieldName,
  { plan, limits: written, only }: OverrideOptions,
  standard: LimitSet,
  plans: Plans,
): OverrideLimits {
  const always = (limits: LimitSet) => ({ limits, over: () => limits });
  const below =
    plan === undefined ? standard : findPlan(plans, pathOf(field, "plan"), plan).assigned;
  if (written === undefined) return always(below);
  const path = pathOf(field, "limits");
  const { name } = standard.base;
  const own = readLimits(name, path, written);
  if (only) return always(createLimitSet(standard, own));
  // A copy, because the caller may change its list later.
  const given = written.map((limit) => ({ ...limit }));
  const expanded = given.flatMap(validateLimit);
  // Each limit replaces its counterpart, and takes its id to keep the count. Without one, only a named limit is added.
  const over = (set: LimitSet) => {
    const isFromRequest = set.choice.startsWith("[");
    const [limits, names] = [[...set.limits], [...set.names]];
    for (const [at, limit] of own.limits.entries()) {
      const index = isFromRequest
        ? findReplacedRule(set.limits, expanded[at]!, { name, limits: standard.limits })
        : findReplaced(set.limits, limit);
      const old = limits[index];
      if (old !== undefined)
        limits[index] = Object.freeze({
          ...limit,
          id: old.id,
          name: old.name,
          ...(old.isOwnRule && { isOwnRule: old.isOwnRule }),
        });
      else if (limit.name !== undefined) {
        limits.push(limit);
        // A limit without a name may already be shown under this one.
        names.push(names.includes(limit.name) ? `${limit.name}-override` : limit.name);
      }
    }
    if (limits.every((limit, index) => limit === set.limits[index])) return set;
    if (limits.length <= MAX_LIMITS) return createLimitSet(set, { limits, names });
    const expected = `at most ${MAX_LIMITS} limits together with those that stay in force`;
    throw optionError(path, expected, limits.length, "set only: true, or replace some by name");
  };
  const lists = plan === undefined ? limitSetsOf(standard, plans) : [below];
  // If a plan would get too many limits, throw now instead of at its first request.
  for (const list of lists) if (list.limits.length + own.limits.length > MAX_LIMITS) over(list);
  const limits = over(below);
  const overChoice = memoize(over);
  let pinned: { limits: Limit[] | undefined } | undefined;
  return {
    limits,
    over: (chosen) => (plan !== undefined || chosen.choice === "" ? limits : overChoice(chosen)),
    replaced: own.limits
      .filter((limit) => lists.some((list) => findReplaced(list.limits, limit) >= 0))
      .map(({ id }) => id),
    pin(field) {
      pinned ??= { limits: pinLimits(pathOf(field, "limits"), given, lists) };
      return pinned.limits;
    },
  };
}
