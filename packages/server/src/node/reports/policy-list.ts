// The policies in force, as the admin API shows them.

import type { OverrideOptions } from "tidegate";
import { writtenLimits } from "tidegate/internal/options";
import {
  type Change,
  defineOverride,
  type LivePolicies,
  summarizeEdits,
  summarizeLimits,
  summarizeOverride,
} from "tidegate-control";
import type { Origin, OverrideEntry, PolicyEntry } from "../resources.ts";

export function showPolicy(policies: LivePolicies, name: string): PolicyEntry {
  const { definition, change, overrides, coordination } = policies.byName.get(name)!;
  const { limits, plans } = definition;
  return {
    name,
    coordination,
    definition,
    summary: summarizeLimits(limits),
    difference: change?.after && "edits" in change.after ? summarizeEdits(change.after) : undefined,
    baseLimits: Object.fromEntries(
      ["", ...Object.keys(plans ?? {})].map((plan) => [
        plan,
        writtenLimits(name, definition, { plan }),
      ]),
    ),
    planSummaries:
      plans &&
      Object.fromEntries(
        Object.entries(plans).map(([plan, planLimits]) => [plan, summarizeLimits(planLimits)]),
      ),
    origin: originOf(change),
    code: showCode(policies, name),
    overrideCount: overrides.size,
  };
}

export function showOverride(
  policies: LivePolicies,
  name: string,
  override: OverrideOptions,
): OverrideEntry {
  const change = policies.findChange(name, override.key);
  return {
    key: override.key,
    ...defineOverride(override),
    summary: summarizeOverride(override, name, policies.byName.get(name)?.definition),
    pinsPlan: (change?.kind === "override" && "plan" in change.after!) || undefined,
    origin: originOf(change),
    code: showCode(policies, name),
  };
}

export function showCode(policies: LivePolicies, name: string): PolicyEntry["code"] {
  const code = policies.codeOf(name);
  return code && { applications: [...code.applications], isRunning: code.isRunning };
}

function originOf(change: Change | undefined): Origin | undefined {
  if (change === undefined) return undefined;
  const { id, revision, at, author, caller, reason } = change;
  return { id, revision, at, author, caller, reason };
}
