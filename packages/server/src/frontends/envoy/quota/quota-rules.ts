// The rules of `envoy.quotas`, which give Envoy's buckets a policy and a key. Each Envoy then enforces a share of
// the limit by itself, so only a plain token bucket will do, and only one that is large enough to divide.

import type { Limit, PolicyOptions } from "tidegate";
import { createPolicy, effectText, writtenLimits } from "tidegate/internal/options";
import { formatNumber } from "../../../base/words.ts";
import type { LimiterSettings } from "../../../node/policy-settings.ts";
import type { EnvoySettings, QuotaRule } from "../envoy-settings.ts";

/** With less for each Envoy, buckets are so small that much of the limit stays unused. */
const MIN_PER_SECOND = 2;
const LOW_RATE_HINT = `below ${MIN_PER_SECOND}/s per Envoy, a call per request fits better`;
const OPTIONS_ONLY_FOR_CHECKS = ["blockFor", "onStoreFailure", "partition", "thresholds"] as const;

type Settings = EnvoySettings & LimiterSettings;

interface QuotaPolicy {
  readonly name: string;
  readonly options: PolicyOptions;
  /** The number of Envoys among which the limit can be divided. */
  readonly maxEnvoys: number;
}

/** Returns the policy and the key of a bucket, by the first rule that matches its id. */
export function matchQuota(
  rules: readonly QuotaRule[],
  domain: string,
  id: ReadonlyMap<string, string>,
): { readonly policy: string; readonly key: string } | undefined {
  for (const rule of rules) {
    const key = rule.key === undefined ? "all" : id.get(rule.key);
    if (rule.domain !== domain || key === undefined) continue;

    const hasEntries = Object.entries(rule.bucket ?? {}).every(
      ([name, value]) => id.get(name) === value,
    );
    if (hasEntries) return { policy: rule.policy, key };
  }
  return undefined;
}

/** Returns a line for each policy with quotas. */
export function describeQuotas(settings: Settings): string[] {
  return listQuotaPolicies(settings).map(({ name, maxEnvoys }) => {
    const reach =
      maxEnvoys < 2 ? "too low to share" : `for up to ${formatNumber(maxEnvoys)} Envoys`;
    return `${name}: ${reach}; ${LOW_RATE_HINT}`;
  });
}

/** Warns of limits that are too low for two Envoys, and of options that quotas cannot follow. */
export function findQuotaWarnings(settings: Settings): string[] {
  const warnings: string[] = [];
  for (const { name, options, maxEnvoys } of listQuotaPolicies(settings)) {
    if (maxEnvoys < 2) {
      warnings.push(
        `policies.${name} is too low to share by envoy.quotas: ${LOW_RATE_HINT}; see docs/envoy.md`,
      );
    }
    for (const option of OPTIONS_ONLY_FOR_CHECKS) {
      if (options[option] === undefined) continue;
      warnings.push(`policies.${name}.${option} applies to checks, but not to envoy.quotas`);
    }
  }
  return warnings;
}

/** Whether Envoy can enforce the limits of a policy, and those of its overrides, as they are. */
export function isTokenBucket(name: string, policy: PolicyOptions): boolean {
  const { limits, overrides = [] } = policy;

  // Thousands of keys may have the same override, so test each effect only once.
  const distinct = new Map(overrides.map((override) => [effectText(override), override]));
  const overrideLimits = [...distinct.values()].flatMap((override) => [
    writtenLimits(name, policy, { plan: override.plan }, override),
    // In a newly read file, an override is not yet tied to the limit that it replaces. Test its limits as written too.
    override.limits ?? limits,
  ]);
  return [limits, ...overrideLimits].every(isPlainBucket);
}

function isPlainBucket(limits: readonly Limit[]): boolean {
  const [limit] = limits;
  if (limits.length !== 1 || limit?.algorithm !== "token-bucket") return false;
  return !limit.soft && limit.unit === undefined;
}

/** Needs checked settings: each quota names a policy with one token bucket. */
function listQuotaPolicies({ envoy, policies, region = "" }: Settings): QuotaPolicy[] {
  const names = new Set(envoy?.quotas?.map(({ policy }) => policy));
  return [...names].map((name) => {
    const options = policies[name]!;
    const { limit, windowUs } = createPolicy(name, options, region).limits[0]!;

    // The time to refill is rounded up. Without taking that microsecond off, 6/s would seem too low for three Envoys.
    const perSecond = (1e6 * limit) / Math.max(1, windowUs - 1);
    return { name, options, maxEnvoys: Math.floor(perSecond / MIN_PER_SECOND) };
  });
}
