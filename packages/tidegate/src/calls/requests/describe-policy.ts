import type { LimitDescription, PolicyDescription } from "../../limiter.ts";
import type { LimitSet } from "../../policy/limit-set.ts";

export function describePolicy(set: LimitSet): PolicyDescription {
  const limits = set.limits.map(({ unit }, index): LimitDescription => {
    const name = set.names[index]!;
    // A region has only its part of the limit.
    const policy = set.policies.find((policy) => policy.limitNames.includes(name))!;
    const { algorithm, limit, windowUs, soft } = policy.limits[policy.limitNames.indexOf(name)]!;
    const description = { name, algorithm, limit, windowMs: Math.ceil(windowUs / 1_000), soft };
    return Object.freeze(unit === undefined ? description : { ...description, unit });
  });
  return Object.freeze({
    name: set.base.name,
    limits: Object.freeze(limits),
    shadow: set.policies[0]!.shadow,
  });
}
