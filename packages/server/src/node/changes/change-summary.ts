// Puts a change into words, such as "blocked until 2027-01-31T12:00:00.000Z". The log stores them with the change.

import { formatNumber } from "tidegate/internal/options";
import type { Grant } from "tidegate/internal/service";
import {
  type Change,
  type ChangeTarget,
  type LivePolicies,
  type OverrideDefinition,
  type PolicyDefinition,
  summarizeEdits,
  summarizeOverride,
  summarizePolicy,
} from "tidegate-control";

/**
 * @param edit its value is null if it removes the change in force.
 * @param fallback the definition of the file or the code, which applies again after a removal.
 */
export function summarizeChange(
  { policy: name, key, value }: ChangeTarget & { readonly value: Change["after"] },
  fallback: Change["after"],
  policies: LivePolicies,
): string {
  const definition = value ?? fallback;
  if (definition === null) return "removed";
  if ("units" in definition) return summarizeGrant(definition);
  if ("edits" in definition) return summarizeEdits(definition);

  const policy = policies.byName.get(name)?.definition;
  const summary =
    key === undefined
      ? summarizePolicy(definition as PolicyDefinition)
      : summarizeOverride({ key, ...(definition as OverrideDefinition) }, name, policy);
  if (value !== null) return summary;

  return `as in the ${policies.publishedPolicyOf(name) ? "code" : "file"}: ${summary}`;
}

function summarizeGrant({ units, limit, periodEnd, period }: Grant): string {
  const sooner =
    period && period.end !== periodEnd ? ` (${period.end} if its period does not change)` : "";
  return `${formatNumber(units)} more for "${limit}" until ${periodEnd}${sooner}`;
}
