// Fits the store's timeout into the time that a caller waits. The service's Envoy frontend uses this, because Envoy
// states that time in each call.

import type { Limiter, Requests } from "../limiter.ts";
import { memoize } from "../platform/memoize.ts";
import type { Policy } from "../policy/policy.ts";
import { MAX_TIMEOUT_MS } from "../policy/policy-settings.ts";
import { contextOf, registerContext } from "./call-context.ts";
import { createChecks } from "./checks.ts";
import { createKeyCalls } from "./key-calls.ts";
import { splitIntoGroups } from "./lists/groups.ts";
import { createParts } from "./requests/parts.ts";

/**
 * Returns a view of a limiter whose checks, peeks and refunds have another timeout, under policies that set none. Keep
 * the view, and use few different timeouts, because each has a circuit breaker of its own.
 */
export function withDefaultTimeout(limiter: Limiter, timeoutMs: number): Limiter {
  const withTimeout = memoize((policy: Policy) =>
    policy.setsTimeout ? policy : { ...policy, timeoutMs, original: policy },
  );
  const context = { ...contextOf(limiter), withTimeout };

  const view = { ...limiter, ...createChecks(context), ...createKeyCalls(context) };
  registerContext(view, context);
  return view;
}

/** Returns such a view for work that no request waits for, which must succeed even if the store is far away. */
export function withLongTimeout(limiter: Limiter): Limiter {
  return withDefaultTimeout(limiter, MAX_TIMEOUT_MS);
}

/**
 * Returns how many round trips a check needs in a row, each of which may take a whole timeout. That is three if
 * its counters are in several stores or Cluster slots: takeGroups() reads them, charges one, and then the others.
 */
export function countCheckSteps(limiter: Limiter, requests: Requests): number {
  const { parts } = createParts(contextOf(limiter), requests);
  const hasSeveralGroups = parts.length > 1 && splitIntoGroups(parts).length > 1;
  return hasSeveralGroups ? 3 : 1;
}
