// The decisions of policies that allow or deny without a count while their store is unavailable.

import { freshState } from "../algorithms/state/key-state.ts";
import { isNever, type Policy } from "../policy/policy.ts";
import { createDecision } from "./create-decision.ts";
import type { Decision } from "./decision.ts";

/** Creates the decision of a policy that fails open, with the numbers of an unused key. */
export function createFailOpen(policy: Policy, key: string, cost: number, now: number): Decision {
  // A cost above the limit is denied in any case.
  const waitUs = isNever(policy, cost) ? Number.POSITIVE_INFINITY : 0;
  const unused = freshState(policy.limits, now);
  return createDecision(policy, key, unused, { cost, waitUs, source: "fail-open" });
}

/**
 * Creates the decision of a policy that fails closed. A request with a cost of 0 or in shadow mode is still allowed.
 * @param retryMs milliseconds until the store may answer again.
 */
export function createFailClosed(
  policy: Policy,
  key: string,
  cost: number,
  now: number,
  retryMs: number,
): Decision {
  const { retryAfterMs: openRetryMs, ...numbers } = createFailOpen(policy, key, cost, now);
  const allowed = cost === 0 || policy.shadow;
  // If the cost is above the limit, it will not help that the store comes back.
  const deniedRetryMs = openRetryMs === null ? null : retryMs;

  return {
    ...numbers,
    allowed,
    remaining: 0,
    retryAfterMs: allowed ? 0 : deniedRetryMs,
    resetAfterMs: retryMs,
    nearLimit: true,
    shadow: cost > 0 && policy.shadow,
    source: "fail-closed",
  };
}
