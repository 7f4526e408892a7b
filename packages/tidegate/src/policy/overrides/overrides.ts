// An override is an exception for some keys of a policy: another plan, other limits, no limit, or a block. This file
// works on overrides as they are written: it checks their options, and lists the limits that result from one.
// compile-override.ts prepares an override for decisions.

import type { Limit } from "../../algorithms/algorithms.ts";
import { compileLimits, readLimitId, validateLimit } from "../../algorithms/limits.ts";
import { readInstant } from "../../options/instant.ts";
import { optionError, validateFlag, validateName, validateOptions } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { readLimits } from "../named-limits.ts";
import { stringifyLimits } from "../plans.ts";
import type { OverrideOptions, PolicyOptions } from "../policy-options.ts";
import type { LimitChoice } from "../request.ts";
import { validatePattern } from "./key-patterns.ts";
import { findReplaced, findReplacedRule } from "./replaced-limits.ts";

const OPTIONS = ["key", "plan", "limits", "only", "unlimited", "blocked", "until"];

/** readLimits() needs the name of a policy, to derive names for the limits that have none. */
const ANY_POLICY = "p";

/**
 * Checks an override as far as that is possible without its policy.
 * @throws TidegateError INVALID_OPTION with a path that starts with `field`.
 */
export function validateOverride(field: FieldName, override: OverrideOptions): void {
  readOverride(field, override);
  if (override.limits !== undefined) {
    readLimits(ANY_POLICY, pathOf(field, "limits"), override.limits);
  }
}

/** Checks an override, except for its limits. Returns its end in microseconds since the epoch; Infinity for none. */
export function readOverride(field: FieldName, override: OverrideOptions): number {
  validateOptions(field, override, OPTIONS);
  const { key, plan, limits } = override;
  const untilUs = readInstant(pathOf(field, "until"), override.until);
  const unlimited = validateFlag(pathOf(field, "unlimited"), override.unlimited);
  const blocked = validateFlag(pathOf(field, "blocked"), override.blocked);
  if (plan !== undefined) validateName(pathOf(field, "plan"), plan);

  const changesLimits = plan !== undefined || limits !== undefined;
  const effects = [changesLimits, unlimited, blocked].filter(Boolean);
  if (effects.length !== 1) {
    const expected =
      "an override with exactly one of plan or limits, unlimited: true and blocked: true";
    throw optionError(field, expected, override);
  }

  const only = validateFlag(pathOf(field, "only"), override.only);
  if (only && (limits === undefined || plan !== undefined)) {
    throw optionError(pathOf(field, "only"), "left out unless there are limits and no plan", only);
  }

  validatePattern(pathOf(field, "key"), key);
  return untilUs;
}

/** Returns a string that is equal for overrides with the same plan and limits. */
export function effectText({ plan = "", limits, only }: OverrideOptions): string {
  return limits === undefined ? plan : `${plan} ${only} ${stringifyLimits(limits)}`;
}

/**
 * Returns the limits in force under an override, as plain data, to show or compare them. Each has its id as its `name`.
 * Keep it in step with compileOverride(), which applies the same rule to compiled limits.
 * @param choice the plan of the override, or else the plan or the limits of the request.
 */
export function writtenLimits(
  policyName: string,
  policy: PolicyOptions,
  choice: LimitChoice,
  override: Omit<OverrideOptions, "key"> = {},
): Limit[] {
  const { limits: replacements = [], only } = override;
  if (only) return withIdsAsNames(replacements);

  const chosen = choice.limits ?? policy.plans?.[choice.plan ?? ""] ?? policy.limits;
  const inForce = withIdsAsNames(chosen);
  const original = compileLimits(inForce);

  // Each limit replaces its counterpart, and takes its id. Without one, it is added if it has a name.
  for (const written of withIdsAsNames(replacements)) {
    const limit = compileLimits([written])[0]!;
    const index = choice.limits
      ? findReplacedRule(original, written, {
          name: policyName,
          limits: compileLimits(policy.limits),
        })
      : findReplaced(original, limit);

    const counterpart = original[index];
    if (counterpart !== undefined) {
      inForce[index] = { ...written, name: counterpart.id };
    } else if (limit.name !== undefined) {
      inForce.push(written);
    }
  }
  return inForce;
}

/** Also splits each burst into its two token buckets. */
function withIdsAsNames(limits: readonly Limit[]): Limit[] {
  return limits.flatMap(validateLimit).map((limit) => ({ ...limit, name: readLimitId(limit) }));
}
