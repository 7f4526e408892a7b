// Finds the limits behind a decision, for the frontends that send rate limit headers.

import type { CheckRequest, Decision, Limiter, PolicyDescription } from "tidegate";

/** Describes the limits of a decision. */
export function describeDecision(
  limiter: Limiter,
  { policy }: Decision,
  request: CheckRequest,
): PolicyDescription {
  // The decision has the hash of a long key, and only the key itself finds an override.
  try {
    return limiter.describe(policy, request.key, request);
  } catch {
    // A reload has removed the plan.
    return limiter.describe(policy, request.key);
  }
}
