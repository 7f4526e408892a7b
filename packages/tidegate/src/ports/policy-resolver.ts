// An internal interface of a limiter in this process. A middleware checks the same policy for each request, so it looks
// that policy up only once, and again after an edit.

import type { Decision } from "../decisions/decision.ts";
import type { Limiter, PolicyDescription } from "../limiter.ts";
import { sharedSymbol } from "../platform/shared-by-copies.ts";

export const CREATE_RESOLVER = sharedSymbol("createPolicyResolver");

export interface PolicyResolver {
  /**
   * Returns the policy as it is now. Undefined if a plain check under the policy's own limits may not be enough for the
   * key: it has an override or a grant, the policy has units, permits or a queue, or the policy does not exist. Also
   * undefined while a spy or a proxy replaces the limiter's methods, which must then be called.
   */
  resolve(key: string): ResolvedPolicy | undefined;
}

/** Use it at once, and only for the key that it was resolved for. */
export interface ResolvedPolicy {
  /** The result of Limiter.describe(). */
  readonly description: PolicyDescription;
  /** Like Limiter.checkNow(). The cost must be valid. */
  checkNow(key: string, cost: number): Decision | undefined;
}

/** Returns undefined for a client of the service, and for an application's wrapper, whose methods must be called. */
export function createResolver(limiter: Limiter, policy: string): PolicyResolver | undefined {
  if (!Object.hasOwn(limiter, CREATE_RESOLVER)) return undefined;
  return Reflect.get(limiter, CREATE_RESOLVER)(policy, limiter);
}
