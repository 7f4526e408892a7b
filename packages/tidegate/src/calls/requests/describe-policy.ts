// Describes a set of compiled limits as plain data, for Limiter.describe(). The result is frozen, because it is cached.

import type { LimitDescription, PolicyDescription } from "../../limiter.ts";
import type { LimitSet } from "../../policy/limit-set.ts";
import { isShadow } from "./target.ts";

export function describePolicy(set: LimitSet, usesSharedStore = false): PolicyDescription {
  const limits = set.limits.map(({ unit }, index) => describeLimit(set, set.names[index]!, unit));
  const description = { name: set.base.name, limits: Object.freeze(limits), shadow: isShadow(set) };
  if (!usesSharedStore) return Object.freeze(description);

  // All units of a policy have the same settings.
  const { timeoutMs, onStoreFailure } = set.policies[0]!;
  return Object.freeze({ ...description, timeoutMs, onStoreFailure });
}

function describeLimit(set: LimitSet, name: string, unit: string | undefined): LimitDescription {
  // `set.limits` has the limit as it was written. A region enforces only its share, which is in `set.policies`.
  const policy = set.policies.find(({ limitNames }) => limitNames.includes(name))!;
  const { algorithm, limit, windowUs, soft } = policy.limits[policy.limitNames.indexOf(name)]!;

  const description = { name, algorithm, limit, windowMs: Math.ceil(windowUs / 1_000), soft };
  return Object.freeze(unit === undefined ? description : { ...description, unit });
}
