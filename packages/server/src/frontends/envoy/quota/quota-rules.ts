// The rules of `envoy.quotas`, which give Envoy's buckets a policy and a key.

import type { Limit, PolicyOptions } from "tidegate";
import { createPolicy, effectText, writtenLimits } from "tidegate/internal/options";
import { formatNumber } from "../../../base/words.ts";
import type { LimiterSettings } from "../../../node/policy-settings.ts";
import type { EnvoySettings, QuotaRule } from "../envoy-settings.ts";

/** Returns the policy and the key by the first rule that matches. */
export function matchQuota(
  rules: readonly QuotaRule[],
  domain: string,
  id: ReadonlyMap<string, string>,
): { readonly policy: string; readonly key: string } | undefined {
  for (const { policy, bucket = {}, ...rule } of rules) {
    const key = rule.key === undefined ? "all" : id.get(rule.key);
    if (rule.domain !== domain || key === undefined) continue;
    if (Object.entries(bucket).every(([name, value]) => id.get(name) === value))
      return { policy, key };
  }
  return undefined;
}

/** With less for each Envoy, buckets are so small that much of the limit stays unused. */
const MIN_PER_SECOND = 2;
const HINT = `below ${MIN_PER_SECOND}/s per Envoy, a call per request fits better`;
const ONLY_FOR_CHECKS = ["blockFor", "onStoreFailure", "partition", "thresholds"] as const;

type Quotas = EnvoySettings & LimiterSettings;

/** Returns a line for each policy with quotas. */
export function describeQuotas(settings: Quotas): string[] {
  return buildQuotaPolicies(settings).map(({ name, envoys }) => {
    return `${name}: ${envoys < 2 ? "too low to share" : `for up to ${formatNumber(envoys)} Envoys`}; ${HINT}`;
  });
}

/** Warns of limits that are too low for two Envoys, and of options that quotas cannot follow. */
export function findQuotaWarnings(settings: Quotas): string[] {
  return buildQuotaPolicies(settings).flatMap(({ name, options, envoys }) => {
    const unused = ONLY_FOR_CHECKS.filter((option) => options[option] !== undefined);
    return [
      ...(envoys < 2
        ? [`policies.${name} is too low to share by envoy.quotas: ${HINT}; see docs/envoy.md`]
        : []),
      ...unused.map(
        (option) => `policies.${name}.${option} applies to checks, but not to envoy.quotas`,
      ),
    ];
  });
}

/** Whether Envoy can enforce the limits of a policy, and those of its overrides, as they are. */
export function isTokenBucket(name: string, policy: PolicyOptions): boolean {
  const { limits, overrides = [] } = policy;
  const different = new Map(overrides.map((override) => [effectText(override), override]));
  const others = [...different.values()].flatMap((override) => [
    writtenLimits(name, policy, { plan: override.plan }, override),
    // An override of a new file is not pinned to its limit yet.
    override.limits ?? limits,
  ]);
  return [limits, ...others].every((list) => {
    const [{ algorithm, soft, unit }] = list as [TokenBucket];
    return list.length === 1 && algorithm === "token-bucket" && !soft && unit === undefined;
  });
}

type TokenBucket = Extract<Limit, { algorithm: "token-bucket" }>;

function buildQuotaPolicies({ envoy, policies, region = "" }: Quotas) {
  return Array.from(new Set(envoy?.quotas?.map(({ policy }) => policy)), (name) => {
    const options = policies[name]!;
    const { limit, windowUs } = createPolicy(name, options, region).limits[0]!;
    // The time to refill is rounded up, so 6/s could seem too low for three Envoys.
    return {
      name,
      options,
      envoys: Math.floor((1e6 * limit) / Math.max(1, windowUs - 1) / MIN_PER_SECOND),
    };
  });
}
