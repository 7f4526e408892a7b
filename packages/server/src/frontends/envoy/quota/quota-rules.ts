// The rules of `envoy.quotas`, which give Envoy's buckets a policy and a key. Each Envoy then enforces a share of
// the limit by itself, so only a policy with a plain token bucket will do.

import type { Limit, PolicyOptions } from "tidegate";
import { effectText, writtenLimits } from "tidegate/internal/options";
import { escapeHash } from "../../credential-keys.ts";
import type { QuotaRule } from "../envoy-settings.ts";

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
    if (hasEntries) return { policy: rule.policy, key: escapeHash(key) };
  }
  return undefined;
}

/** Whether Envoy can enforce the limits of a policy, and those of its overrides, as they are. */
export function isTokenBucket(name: string, policy: PolicyOptions): boolean {
  const { limits, overrides = [] } = policy;

  // Thousands of keys may have the same override, so test each combination of plan and limits only once.
  const distinct = new Map(overrides.map((override) => [effectText(override), override]));
  const overrideLimits = [...distinct.values()].flatMap((override) => {
    const combinedWithPolicy = writtenLimits(name, policy, { plan: override.plan }, override);
    // In a newly read file, it is still open which limit an override replaces. So test its limits alone too.
    const alone = override.limits ?? limits;
    return [combinedWithPolicy, alone];
  });
  return [limits, ...overrideLimits].every(isPlainBucket);
}

function isPlainBucket(limits: readonly Limit[]): boolean {
  const [limit] = limits;
  if (limits.length !== 1 || limit?.algorithm !== "token-bucket") return false;
  return !limit.soft && limit.unit === undefined;
}
