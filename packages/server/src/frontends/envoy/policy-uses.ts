// Finds the places where the section `envoy` names a policy, so that each can be checked against that policy. The
// section has domains, and each domain has a tree of rules.

import type { Path } from "tidegate-schema";
import type { ProxyUse } from "../proxy-policy.ts";
import type { DescriptorRule, Domain, EnvoySection } from "./envoy-settings.ts";

/** The settings of a domain that name a policy for limit overrides, the limits that Envoy itself sends. */
const OVERRIDE_SETTINGS = ["overridePolicy", "shadowOverridePolicy"] as const;

/** A setting of a domain, or of one of its rules, that names a policy. */
export interface PolicyUse extends ProxyUse {
  readonly setting: "policy" | (typeof OVERRIDE_SETTINGS)[number] | "replaces";
  readonly policy: string;
}

export function overridePoliciesOf(domain: Domain): string[] {
  return OVERRIDE_SETTINGS.flatMap((setting) => domain[setting] ?? []);
}

export function findPolicyUses(name: string, domain: Domain): PolicyUse[] {
  const path = ["envoy", "domains", name];
  const overrideUses = OVERRIDE_SETTINGS.flatMap((setting): PolicyUse[] => {
    const policy = domain[setting];
    return policy === undefined ? [] : [{ path, setting, policy }];
  });
  return [...overrideUses, ...findUsesInRules(domain.descriptors, path)];
}

function* findUsesInRules(
  rules: readonly DescriptorRule[],
  parentPath: Path,
): Generator<PolicyUse> {
  for (const [index, { policy, plan, unit, replaces = [], descriptors = [] }] of rules.entries()) {
    const path = [...parentPath, "descriptors", index];
    if (policy !== undefined) yield { path, setting: "policy", policy, plan, unit };
    for (const replaced of replaces) yield { path, setting: "replaces", policy: replaced };
    yield* findUsesInRules(descriptors, path);
  }
}

type UsesByPolicy = ReadonlyMap<string, readonly PolicyUse[]>;

/** Each policy is validated separately, and there may be thousands of policies and of rules. */
const usesCache = new WeakMap<EnvoySection, UsesByPolicy>();

/** Returns the settings that let a policy decide descriptors. */
export function groupUsesByPolicy(envoy: EnvoySection): UsesByPolicy {
  const cached = usesCache.get(envoy);
  if (cached !== undefined) return cached;

  const uses = Object.entries(envoy.domains)
    .flatMap(([name, domain]) => findPolicyUses(name, domain))
    .filter(({ setting }) => setting !== "replaces");
  const grouped = Map.groupBy(uses, ({ policy }) => policy);
  usesCache.set(envoy, grouped);
  return grouped;
}
