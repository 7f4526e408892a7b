import type { Policy } from "../../src/policy/policy.ts";

/** Returns a policy as if a request had chosen its limits. */
export function withChoice(policy: Policy, choice: string): Policy {
  return { ...policy, choice, identity: policy.identity + choice };
}
