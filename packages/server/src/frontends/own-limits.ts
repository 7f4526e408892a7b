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
  const own = limiter.describe(request.policy, undefined, request);
  const { algorithm, limit, windowMs } = own.limits[0]!;
  return limiter
    .describe(request.policy, request.key, request)
    .limits.some(
      (one) => one.algorithm === algorithm && one.limit === limit && one.windowMs === windowMs,
    );
}
