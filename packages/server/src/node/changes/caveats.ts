// The reasons why a new change does less than its author may expect.

import { canonicalKey } from "tidegate/internal/options";
import { looksLikePattern } from "tidegate/internal/service";
import {
  type Change,
  type ChangeTarget,
  isAction,
  type LivePolicies,
  type LivePolicy,
  NO_POLICIES,
  type OverrideDefinition,
  type PolicyDefinition,
  policyUnder,
  removedIds,
} from "tidegate-control";
import { describeUnusedOptions } from "../store/store-settings.ts";

/** Names the limits and units of an override that its policy lacks. They may be misspelt. */
export function findAdded(
  policies: LivePolicies,
  { kind, policy }: ChangeTarget,
  value: Change["after"],
): string[] {
  const live = policies.byName.get(policy);
  return kind === "override" && value && live ? live.lacks(value as OverrideDefinition) : [];
}

/** Returns the id of a limit that an override replaces, and that a new definition lacks. */
function findOverridden(live: LivePolicy, next: PolicyDefinition): string | undefined {
  for (const id of removedIds(live.definition, next))
    for (const { effect } of live.overrides.entries())
      if (effect?.replaced?.includes(id)) return id;
  return undefined;
}

export function findCaveat(
  policies: LivePolicies,
  { kind, policy, key = "" }: ChangeTarget,
  value: Change["after"],
): string | undefined {
  const live = policies.byName.get(policy);
  const code = policies.codeOf(policy);
  if (!isAction(kind) && value !== null && code?.isRunning === false)
    return "only once a process with this policy has joined";
  const { published, fileHash } = policies;
  if (value !== null && fileHash === NO_POLICIES && published.size > 0 && !published.has(policy))
    return "no connected application defines this policy";
  if (kind === "policy") {
    const written = policies.inFile(policy, undefined) as PolicyDefinition | null;
    const options = value && policyUnder(value, written ?? undefined);
    if (!options) return undefined;
    const [unit] = live?.lacks({ limits: options.limits, only: true }) ?? [];
    if (unit)
      return `the ${unit} is new to this policy, so check that requests name it in their cost`;
    const id = live && findOverridden(live, options);
    if (id) return `overrides of the limit "${id}" replace nothing now, so set them again`;
    return describeUnusedOptions(options, policies.coordinationOf(options));
  }
  const [added] = findAdded(policies, { kind, policy }, value);
  if (added?.includes("/"))
    return `the policy has no ${added}, so this applies only to requests that bring such a limit`;
  if (added) return `the policy has no ${added}, so this adds a limit`;
  if (isAction(kind) && code?.hasHashTag && !code.isRunning)
    return "only if a process with this policy joins within a minute";
  if (!isAction(kind) && value === null) return undefined;
  const form = policies
    .keyFormsOf(policy)
    .find((candidate) => !candidate.fits(key, !isAction(kind)));
  if (form !== undefined) return `it has no effect on ${form.description}`;
  if (isAction(kind))
    return looksLikePattern(key)
      ? `only for this exact key: ${kind} does not support patterns`
      : undefined;
  if (kind === "grant" && looksLikePattern(key))
    return "only for this exact key: a grant takes no pattern";
  const current = live?.overrides.get(key);
  if (kind === "plan" && (current?.blocked || current?.unlimited || current?.only))
    return "only after the other override of the key has ended";
  if ((value as OverrideDefinition).blocked && live?.definition.shadow)
    return "the policy has shadow: true, and allows blocked keys too";
  const isMany = key.includes("*") || /\/(?!32$|128$)\d+$/.test(canonicalKey(key));
  const hasOthers = (live?.overrides.size ?? 0) > (current ? 1 : 0);
  return kind !== "grant" && hasOthers && isMany
    ? "not for keys that have a plan or another override of their own"
    : undefined;
}
