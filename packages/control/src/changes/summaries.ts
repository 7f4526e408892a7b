// Describes policies and overrides in words, for the list of changes and the command line.

import type { Limit, PolicyOptions } from "tidegate";
import {
  type ChangedOverride,
  describeLimit,
  readLimitId,
  validateLimit,
  writtenLimits,
} from "tidegate/internal/options";
import { toIso, toMs } from "../base/dates.ts";
import type { OverrideDefinition } from "./definitions.ts";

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
  override: Omit<ChangedOverride, "key">,
  policyName: string,
  policy: PolicyOptions | undefined,
): string {
  const { until, billingDay } = override;
  const effect = [
    override.blocked === false && "unblocked",
    describeEffect(override, policyName, policy),
    ...(override.off ?? []).map((id) => `the limit "${id}" is off`),
    billingDay && `billing day ${billingDay}`,
  ]
    .filter(Boolean)
    .join(", ");
  return until === undefined ? effect : `${effect} until ${toIso(toMs(until))}`;
}

/** An override replaces the limits with the same ids. Where it is certain, this also names the limits that stay. */
function describeEffect(
  override: Omit<ChangedOverride, "key">,
  policyName: string,
  policy: PolicyOptions | undefined,
): string {
  const { plan, limits, only, unlimited, blocked } = override;
  if (blocked) return "blocked";
  if (unlimited) return "unlimited";
  if (limits === undefined && plan !== undefined) return `plan ${plan}`;
  if (limits === undefined) return only === undefined ? "" : `other limits ${only ? "off" : "on"}`;

  const summary = summarizeLimits(limits);
  if (only) return `only ${summary}`;
  if (plan !== undefined) return `plan ${plan} with ${summary}`;
  if (policy === undefined || override.off) return summary;
  // The limits that stay depend on the plan of each request.
  if (policy.plans !== undefined) return `${summary} (the other limits stay)`;

  const kept = writtenLimits(policyName, policy, {}).filter((limit) => !isReplaced(limit, limits));
  return kept.length === 0 ? summary : `${summary} (still in force: ${summarizeLimits(kept)})`;
}

/** Describes the limits that an override replaces, for each plan that it may apply to; "" if there are none. */
export function summarizeReplaced(
  { plan, limits = [], only }: OverrideDefinition,
  policyName: string,
  policy: PolicyOptions,
): string {
  const summarizeFor = (planName: string | undefined) => {
    const written = writtenLimits(policyName, policy, { plan: planName });
    return summarizeLimits(written.filter((limit) => only || isReplaced(limit, limits)));
  };
  if (plan !== undefined) return summarizeFor(plan);

  // The plans are listed only if they differ.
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
