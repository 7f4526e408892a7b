// For the service's Envoy frontend, whose callers state how long they wait.

import type { Limiter, Requests } from "../limiter.ts";
import { memoize } from "../platform/memoize.ts";
import type { Policy } from "../policy/policy.ts";
import { contextOf, registerContext } from "./call-context.ts";
import { createChecks } from "./checks.ts";
import { createKeyCalls } from "./key-calls.ts";
import { splitIntoGroups } from "./lists/groups.ts";
import { createParts } from "./requests/parts.ts";

/** Returns how many timeouts a check may need for its decision: takeGroups() takes one group before the others. */
export function countCheckSteps(limiter: Limiter, requests: Requests): number {
  const { parts } = createParts(contextOf(limiter), requests);
  return parts.length > 1 && splitIntoGroups(parts).length > 1 ? 2 : 1;
}

/**
 * Returns a view of a limiter whose checks, peeks and refunds have another timeout, under policies that set none. Keep
 * the view, and use few different timeouts: each has a circuit of its own.
 */
export function withDefaultTimeout(limiter: Limiter, timeoutMs: number): Limiter {
  const timed = memoize((policy: Policy) =>
    policy.setsTimeout ? policy : { ...policy, timeoutMs, original: policy },
  );
  const context = { ...contextOf(limiter), timed };
  const view = { ...limiter, ...createChecks(context), ...createKeyCalls(context) };
  registerContext(view, context);
  return view;
}
