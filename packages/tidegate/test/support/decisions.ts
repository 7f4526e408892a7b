// Decisions like those of a store, for tests of code that stores or combines them.

import type { Decision } from "tidegate";
import type { Policy } from "tidegate/internal";

/** Returns a denial by a policy's first limit, with these fields. */
export function denialOf(
  policy: Policy,
  key: string,
  retryAfterMs: number | null,
  fields: Partial<Decision> = {},
): Decision {
  return {
    allowed: false,
    policy: policy.name,
    key,
    limitName: policy.limitNames[0]!,
    limit: policy.limits[0]!.limit,
    remaining: 0,
    retryAfterMs,
    resetAfterMs: retryAfterMs ?? 0,
    delayMs: 0,
    soft: false,
    nearLimit: true,
    shadow: false,
    source: "store",
    ...fields,
  };
}

/** Returns a decision that allows, by a policy's first limit, with these fields. */
export function allowedDecisionOf(
  policy: Policy,
  key: string,
  fields: Partial<Decision> = {},
): Decision {
  return denialOf(policy, key, 0, { allowed: true, remaining: 1, nearLimit: false, ...fields });
}
