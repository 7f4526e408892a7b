// The numbers that the library computes from a limit, such as `windowUs`, for tests that compute with them.

import { type Limit, type PolicyOptions, slidingWindow } from "tidegate";
import type { CompiledLimit } from "../../src/algorithms/dispatch.ts";
import { compileLimits, withCounters } from "../../src/algorithms/limits.ts";
import { memoize } from "../../src/platform/memoize.ts";
import { createPolicy, withOtherLimits } from "../../src/policy/policy.ts";

const counterWindows = new WeakSet<Limit>();

/** Returns a sliding window that the functions below compile as gossip does: with two counters. */
export function counterWindow(options: Parameters<typeof slidingWindow>[0]) {
  const limit = slidingWindow(options);
  counterWindows.add(limit);
  return limit;
}

const compile = memoize((limit: Limit) => {
  const compiled = compileLimits([limit])[0]!;
  return counterWindows.has(limit) ? withCounters(compiled) : compiled;
});

export function policyOf(name: string, options: PolicyOptions) {
  const policy = createPolicy(name, options);
  const hasCounters = options.limits.some((limit) => counterWindows.has(limit));
  return hasCounters ? withOtherLimits(policy, policy.limits.map(withCounters)) : policy;
}

/** Returns the compiled form of a limit, with the type of its algorithm. */
export function numbersOf<Given extends Limit>(limit: Given) {
  return compile(limit) as Extract<CompiledLimit, { algorithm: Given["algorithm"] }>;
}
