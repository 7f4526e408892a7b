// Advice on the policies of `envoy.quotas`, for the banner and for warnings. Under a quota, each Envoy enforces a share
// of the limit by itself, so the limit must be large enough to divide.

import type { PolicyOptions } from "tidegate";
import { createPolicy } from "tidegate/internal/options";
import { formatNumber } from "../../../base/words.ts";
import type { LimiterSettings } from "../../../node/policy-settings.ts";
import type { EnvoySettings } from "../envoy-settings.ts";

/** With less for each Envoy, buckets are so small that much of the limit stays unused. */
const MIN_PER_SECOND = 2;
/** A limit that suffices for fewer Envoys cannot be shared at all. */
const MIN_ENVOYS = 2;
const LOW_RATE_HINT = `below ${MIN_PER_SECOND}/s per Envoy, a call per request fits better`;
const OPTIONS_ONLY_FOR_CHECKS = ["blockFor", "onStoreFailure", "partition", "thresholds"] as const;

type Settings = EnvoySettings & LimiterSettings;

interface QuotaPolicy {
  readonly name: string;
  readonly options: PolicyOptions;
  /** The number of Envoys among which the limit can be divided. */
  readonly maxEnvoys: number;
}

/** Returns a line for each policy with quotas. */
export function describeQuotas(settings: Settings): string[] {
  return listQuotaPolicies(settings).map(({ name, maxEnvoys }) => {
    const reach =
      maxEnvoys < MIN_ENVOYS ? "too low to share" : `for up to ${formatNumber(maxEnvoys)} Envoys`;
    return `${name}: ${reach}; ${LOW_RATE_HINT}`;
  });
}

/** Warns of limits that are too low for two Envoys, and of options that quotas cannot follow. */
export function findQuotaWarnings(settings: Settings): string[] {
  const warnings: string[] = [];
  for (const { name, options, maxEnvoys } of listQuotaPolicies(settings)) {
    if (maxEnvoys < MIN_ENVOYS) {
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

/** Needs checked settings: each quota names a policy with one token bucket. */
function listQuotaPolicies({ envoy, policies, region = "" }: Settings): QuotaPolicy[] {
  const names = new Set(envoy?.quotas?.map(({ policy }) => policy));
  return [...names].map((name) => {
    const options = policies[name]!;
    const { limit, windowUs } = createPolicy(name, options, region).limits[0]!;

    // `windowUs`, the time to refill the bucket, is rounded up. Undo that, or 6/s would seem a little less
    // than the 2/s for each of three Envoys.
    const unroundedUs = Math.max(1, windowUs - 1);
    const perSecond = (1e6 * limit) / unroundedUs;
    return { name, options, maxEnvoys: Math.floor(perSecond / MIN_PER_SECOND) };
  });
}
