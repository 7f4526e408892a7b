// For the service's Envoy frontend, whose callers state how long they wait.

import type { Limiter } from "../limiter.ts";
import { memoize } from "../policy/memoize.ts";
import type { Policy } from "../policy/policy.ts";
import { contextOf, registerContext } from "./call-context.ts";
import { createChecks } from "./checks.ts";
import { createKeyCalls } from "./key-calls.ts";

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
