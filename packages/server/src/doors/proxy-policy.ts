// The policies that a proxy can enforce, through a gate or through Envoy's rate limit filter.

import type { PolicyOptions } from "tidegate";
import { type FieldName, hasTrait, optionError } from "tidegate/validation";
import { allLimitsOf } from "../node/policy-settings.ts";

export function suitsProxy(options: PolicyOptions | undefined): boolean {
  const all = options ? allLimitsOf(options) : [];
  return !hasTrait(all, "holdsPermits") && !hasTrait(all, "delays");
}

/** @throws TidegateError INVALID_OPTION if a proxy cannot enforce the policy or one of its overrides. */
export function validateForProxy(
  field: FieldName,
  name: string,
  options: PolicyOptions | undefined,
): void {
  if (suitsProxy(options)) return;
  const reason = "a proxy can neither release a permit nor delay a request";
  const expected = `a policy without concurrency and leaky-bucket limits (${reason})`;
  throw optionError(field, expected, name);
}
