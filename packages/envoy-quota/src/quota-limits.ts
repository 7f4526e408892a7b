// Turns a policy into the one token bucket that Envoy can enforce.

import { type CompiledPolicy, hasTrait, type LimitSet } from "tidegate/internal/options";

/** A token bucket. A rate of Infinity allows all requests, and a rate of 0 none. */
export interface QuotaLimit {
  readonly capacity: number;
  readonly perSecond: number;
}

/** The limit that allows all requests. */
export const UNLIMITED: QuotaLimit = { capacity: 1, perSecond: Number.POSITIVE_INFINITY };
/** The limit that allows no request. */
export const BLOCKED: QuotaLimit = { capacity: 1, perSecond: 0 };

/**
 * Returns a function that finds the bucket of a key, at a time in microseconds since the epoch. Limits other than one
 * token bucket become a bucket with their smallest size and their lowest rate.
 */
export function quotaLimits({
  limits,
  overrides,
}: CompiledPolicy): (key: string, nowUs: number) => QuotaLimit {
  if (limits.base.settings.shadow) return () => UNLIMITED;
  const standard = toQuotaLimit(limits);
  return (key, nowUs) => {
    const override = overrides.find(key, nowUs);
    if (override === undefined) return standard;
    if (override.effect !== undefined) return toQuotaLimit(override.effect.limits);
    return override.options.blocked ? BLOCKED : UNLIMITED;
  };
}

function toQuotaLimit({ policies }: LimitSet): QuotaLimit {
  const rates = policies
    .flatMap(({ limits }) => limits)
    .filter((limit) => !limit.soft && !hasTrait([limit], "holdsPermits"));
  if (rates.length === 0) return UNLIMITED;
  const capacity = Math.min(...rates.map(({ limit }) => limit));
  const perSecond = Math.min(...rates.map(({ limit, windowUs }) => (1e6 * limit) / windowUs));
  return capacity === 0 ? BLOCKED : { capacity, perSecond };
}
