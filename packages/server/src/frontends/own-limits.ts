// Limits that callers send in the formats of other servers: to CL.THROTTLE, and in the descriptors of Envoy.

import type { CheckRequest, Limiter } from "tidegate";

/**
 * Whether the one limit of a request decides it: no override has replaced that limit.
 * @throws TidegateError if the limit is invalid, or the policy does not accept it.
 */
export function usesOwnLimit(
  limiter: Limiter,
  request: CheckRequest & { readonly policy: string },
): boolean {
  const description = limiter.describe(request.policy, undefined, request);
  const { algorithm, limit, windowMs } = description.limits[0]!;
  return limiter
    .describe(request.policy, request.key, request)
    .limits.some(
      (other) =>
        other.algorithm === algorithm && other.limit === limit && other.windowMs === windowMs,
    );
}
