// Converts policies and overrides for the admin API. A definition leaves out a policy's overrides, or an override's
// key. A summary describes it in words.

import type { Limit, OverrideOptions, PolicyOptions } from "tidegate";
import {
  describeLimit,
  readLimitId,
  validateLimit,
  writtenLimits,
} from "tidegate/internal/options";
import { toIso, toMs } from "../base/dates.ts";

export type PolicyDefinition = Omit<PolicyOptions, "overrides">;
export type OverrideDefinition = Omit<OverrideOptions, "key" | "until"> & {
  readonly until?: string;
};

export function definePolicy({ overrides: _, ...definition }: PolicyOptions): PolicyDefinition {
  return definition;
}

export function defineOverride({
  plan,
  limits,
  only,
  unlimited,
  until,
}: OverrideOptions): OverrideDefinition {
  // Unset fields are absent, not undefined, because the result is compared with definitions that were read from JSON.
  const end = until === undefined ? {} : { until: toIso(toMs(until)) };
  if (plan === undefined && limits === undefined) {
    return unlimited === true ? { unlimited, ...end } : { blocked: true, ...end };
  }
  return { ...(plan && { plan }), ...(limits && { limits }), ...(only && { only }), ...end };
}

/** Whether an override only assigns a plan, as a row of an `overridesFile` does. */
export function isPlanOnly({ plan, limits }: Pick<OverrideOptions, "plan" | "limits">): boolean {
  return plan !== undefined && limits === undefined;
}

/** Returns the end of an override, in milliseconds since the epoch. */
export function untilOf({ until }: Pick<OverrideOptions, "until">): number {
  return toMs(until ?? Number.POSITIVE_INFINITY);
}

/** Returns a policy with its overrides, as a file has it. */
export function defineWithOverrides(options: PolicyOptions): object {
  const overrides = (options.overrides ?? []).map((override) => ({
    key: override.key,
    ...defineOverride(override),
  }));
  const definition = definePolicy(options);
  return overrides.length === 0 ? definition : { ...definition, overrides };
}

export function summarizeLimits(limits: readonly Limit[]): string {
  return limits.map(describeLimit).join("; ");
}

export function summarizePolicy({ limits, plans = {}, shadow }: PolicyOptions): string {
  const phrases = [summarizeLimits(limits)];
  if (shadow === true) phrases.push("(shadow)");
  for (const [plan, planLimits] of Object.entries(plans)) {
    phrases.push(`(plan ${plan}: ${summarizeLimits(planLimits)})`);
  }
  return phrases.join(" ");
}

/** @param policy undefined if it no longer exists. */
export function summarizeOverride(
  override: OverrideOptions,
  name: string,
  policy: PolicyOptions | undefined,
): string {
  const { until } = override;
  const effect = describeEffect(override, name, policy);
  return until === undefined ? effect : `${effect} until ${toIso(toMs(until))}`;
}

function describeEffect(
  override: OverrideOptions,
  name: string,
  policy: PolicyOptions | undefined,
): string {
  const { plan, limits, only, unlimited } = override;
  if (limits === undefined) {
    if (plan !== undefined) return `plan ${plan}`;
    return unlimited === true ? "unlimited" : "blocked";
  }

  const summary = summarizeLimits(limits);
  if (only) return `only ${summary}`;
  if (plan !== undefined) return `plan ${plan} with ${summary}`;
  if (policy === undefined) return summary;
  // The limits that stay depend on the plan of each request.
  if (policy.plans !== undefined) return `${summary} (the other limits stay)`;

  const kept = writtenLimits(name, policy, {}).filter((limit) => !isReplaced(limit, limits));
  return kept.length === 0 ? summary : `${summary} (still in force: ${summarizeLimits(kept)})`;
}

/** Describes the limits that an override replaces, for each plan that it may apply to; "" if there are none. */
export function summarizeReplaced(
  { plan, limits = [], only }: OverrideDefinition,
  name: string,
  policy: PolicyOptions,
): string {
  const summarizeFor = (planName: string | undefined) => {
    const written = writtenLimits(name, policy, { plan: planName });
    return summarizeLimits(written.filter((limit) => only || isReplaced(limit, limits)));
  };
  if (plan !== undefined) return summarizeFor(plan);

  const standard = summarizeFor(undefined);
  const byPlan = Object.keys(policy.plans ?? {}).map((planName) => ({
    planName,
    summary: summarizeFor(planName),
  }));
  if (byPlan.every(({ summary }) => summary === standard)) return standard;

  const remarks = byPlan.map(
    ({ planName, summary }) => `(plan ${planName}: ${summary || "nothing"})`,
  );
  return [standard || "nothing", ...remarks].join(" ");
}

function isReplaced(limit: Limit, by: readonly Limit[]): boolean {
  return by.flatMap(validateLimit).some((other) => readLimitId(other) === readLimitId(limit));
}
