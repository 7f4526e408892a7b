// Checks the options of an override, which is an exception for some keys of a policy: another plan, other limits, no
// limit, or a block. These checks need no policy. compile-override.ts checks that an override fits its policy.

import { readInstant } from "../../options/instant.ts";
import { optionError, validateFlag, validateName, validateOptions } from "../../options/options.ts";
import { type FieldName, pathOf } from "../../options/problem.ts";
import { readBillingDay } from "../billing-day.ts";
import { readLimits } from "../named-limits.ts";
import type { OverrideOptions } from "../policy-options.ts";
import { stringifyLimits } from "../request-limits.ts";
import { validatePattern } from "./key-patterns.ts";

const OPTIONS = ["key", "plan", "limits", "only", "billingDay", "unlimited", "blocked", "until"];

/** An override as an operator's changes leave it. */
export interface ChangedOverride extends OverrideOptions {
  /** The ids of the limits that are switched off. */
  readonly off?: readonly string[];
}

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
  const { key, plan, limits, billingDay } = override;
  const untilUs = readInstant(pathOf(field, "until"), override.until);
  const unlimited = validateFlag(pathOf(field, "unlimited"), override.unlimited);
  const blocked = validateFlag(pathOf(field, "blocked"), override.blocked);
  if (plan !== undefined) validateName(pathOf(field, "plan"), plan);
  if (billingDay !== undefined) readBillingDay(pathOf(field, "billingDay"), billingDay);

  if (!setsLimits({ ...override, unlimited, blocked }) && billingDay === undefined) {
    const expected = "an override with a plan, limits, unlimited: true or blocked: true";
    throw optionError(field, expected, override);
  }
  if (unlimited && limits !== undefined) {
    throw optionError(pathOf(field, "unlimited"), "left out if there are limits", unlimited);
  }

  const only = validateFlag(pathOf(field, "only"), override.only);
  if (only && limits === undefined) {
    throw optionError(pathOf(field, "only"), "left out unless there are limits", only);
  }

  validatePattern(pathOf(field, "key"), key);
  return untilUs;
}

/** If an override has only a billing day or a lifted block, it leaves the key's limits to the other overrides. */
export function setsLimits(override: Omit<ChangedOverride, "key">): boolean {
  const { plan, limits, off, blocked, unlimited } = override;
  return (plan ?? limits ?? off) !== undefined || blocked === true || unlimited === true;
}

export function isDayOnly(override: Omit<OverrideOptions, "key">): boolean {
  return override.billingDay !== undefined && !setsLimits(override);
}

/** Returns the override that a key has below its block, if any. */
export function withoutBlock(override: OverrideOptions): OverrideOptions | undefined {
  if (!override.blocked) return override;

  const { blocked: _, ...rest } = override;
  const { plan, limits, unlimited, billingDay } = rest;
  return plan || limits || unlimited || billingDay ? rest : undefined;
}

/** Returns a string that is equal for overrides with the same plan and limits. */
export function effectText({ plan = "", limits, only, off }: ChangedOverride): string {
  const text = limits === undefined ? plan : `${plan} ${only} ${stringifyLimits(limits)}`;
  return off === undefined ? text : `${text} ${JSON.stringify(off)}`;
}
