// The requirements of doors on their policies, for the file and for changes at run time.

import type { PolicyOptions } from "tidegate";
import { optionError } from "tidegate/validation";
import type { Configuration } from "../configuration.ts";
import type { DescriptorRule } from "./envoy/envoy-configuration.ts";

/** Returns the names of the policies that gates and Envoy's rate limit filter use. */
export function proxyPolicies({ gates, envoy }: Configuration): Set<string> {
  const names = [
    ...Array.from(gates?.values() ?? [], ({ policy }) => policy),
    ...Object.values(envoy?.domains ?? {}).flatMap((domain) => [
      domain.overridePolicy,
      ...flattenRules(domain.descriptors).map(({ policy }) => policy),
    ]),
  ];
  return new Set(names.filter((name) => name !== undefined));
}

/** Returns the rules, and all rules below them. */
export function flattenRules(rules: readonly DescriptorRule[]): DescriptorRule[] {
  return rules.flatMap((rule) => [rule, ...flattenRules(rule.descriptors ?? [])]);
}

/** @throws TidegateError INVALID_OPTION if a proxy cannot enforce the policy or one of its overrides. */
export function validateForProxy(
  field: string,
  name: string,
  options: PolicyOptions | undefined,
): void {
  const { limits = [], overrides = [] } = options ?? {};
  const all = [...limits, ...overrides.flatMap((override) => override.limits ?? [])];
  if (all.every(({ algorithm }) => algorithm !== "concurrency" && algorithm !== "leaky-bucket"))
    return;
  const reason = "a proxy can neither release a permit nor delay a request";
  throw optionError(
    field,
    `a policy without concurrency and leaky-bucket limits (${reason})`,
    name,
  );
}

export const THROTTLE_POLICY = "a policy without gossip and without a concurrency limit";

/** Whether CL.THROTTLE can replace the limits of a policy. */
export function suitsThrottle(
  { limits }: PolicyOptions,
  coordination: string | undefined,
): boolean {
  return coordination !== "gossip" && limits.every(({ algorithm }) => algorithm !== "concurrency");
}
