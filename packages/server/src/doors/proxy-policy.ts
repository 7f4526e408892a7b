// The policies that a proxy can enforce, through a gate or through Envoy's rate limit filter.

import type { PolicyOptions } from "tidegate";
import { type FieldPath, type FieldProblem, hasTrait, show } from "tidegate/validation";

export function suitsProxy(options: PolicyOptions | undefined): boolean {
  const { limits = [], overrides = [] } = options ?? {};
  const all = [...limits, ...overrides.flatMap((override) => override.limits ?? [])];
  return !hasTrait(all, "holdsPermits") && !hasTrait(all, "delays");
}

/** Returns the problem of a setting that gives a proxy a policy which does not suit it. */
export function unsuitedPolicy(path: FieldPath, name: string): FieldProblem {
  const reason = "a proxy can neither release a permit nor delay a request";
  const expected = `a policy without concurrency and leaky-bucket limits (${reason})`;
  return { path, expected, got: show(name) };
}
