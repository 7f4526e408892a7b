// The policies in force, as the admin API shows them.

import { type ChangedOverride, needsStore, writtenLimits } from "tidegate/internal/options";
import {
  type Change,
  defineOverride,
  type LivePolicies,
  summarizeEdits,
  summarizeLimits,
  summarizeOverride,
} from "tidegate-control";
import type { Origin, OverrideEntry, PolicyEntry } from "../resources.ts";

/** @param name must be that of a policy in force. */
export function showPolicy(policies: LivePolicies, name: string): PolicyEntry {
  const policy = policies.byName.get(name)!;
  const { definition, change, overrides, coordination } = policy;
  const storeSettings = needsStore(coordination) ? policy.storeSettings : undefined;
  const plans = Object.entries(definition.plans ?? {});

  // The empty name stands for requests without a plan.
  const planNames = ["", ...plans.map(([plan]) => plan)];
  const baseLimits = planNames.map((plan) => [plan, writtenLimits(name, definition, { plan })]);
  const planSummaries = plans.map(([plan, limits]) => [plan, summarizeLimits(limits)]);

  // A change of a policy from the file has only the edits. A new policy has a whole definition.
  const edits = change?.after && "edits" in change.after ? change.after : undefined;

  return {
    name,
    coordination,
    definition,
    ...storeSettings,
    summary: summarizeLimits(definition.limits),
    difference: edits ? summarizeEdits(edits) : undefined,
    baseLimits: Object.fromEntries(baseLimits),
    planSummaries: definition.plans ? Object.fromEntries(planSummaries) : undefined,
    origin: originOf(change),
    code: showCode(policies, name),
    overrideCount: overrides.size,
  };
}

/** By default, the origin of the override is the change in force for its key. */
export function showOverride(
  policies: LivePolicies,
  name: string,
  override: ChangedOverride,
  { change }: { change: Change | undefined } = { change: policies.findChange(name, override.key) },
): OverrideEntry {
  const policy = policies.byName.get(name);
  return {
    key: override.key,
    ...defineOverride(override),
    ...(override.blocked === false && { blocked: false }),
    summary:
      summarizeOverride(override, name, policy?.definition) +
      describeUnused(policies, name, override),
    origin: originOf(change),
    code: showCode(policies, name),
  };
}

/** A limit with an id such as "/1m" has no name of its own, so it is not added if the policy lacks its counterpart. */
function describeUnused(policies: LivePolicies, policy: string, override: ChangedOverride): string {
  if (override.limits === undefined || policies.findBelowBlocks(policy, override.key)?.only)
    return "";
  const unused = policies.byName
    .get(policy)
    ?.findUnknown(override)
    .find(({ kind, name }) => kind === "limit" && name.includes("/"));
  return unused ? `, but the policy has no limit "${unused.name}" to replace` : "";
}

/** Names the applications whose code defines a policy. Undefined for any other policy. */
export function showCode(policies: LivePolicies, name: string): PolicyEntry["code"] {
  const code = policies.publishedPolicyOf(name);
  if (code === undefined) return undefined;
  return { applications: [...code.applications], isRunning: code.isRunning };
}

export function originOf(change: Change | undefined): Origin | undefined {
  // A change that is only tried out has no id.
  if (!change?.id) return undefined;
  const { id, revision, at, author, caller, reason } = change;
  return { id, revision, at, author, caller, reason };
}
