// Waiting is no denial: the telemetry receives the decision that ends a wait, and not those before it.

import { type Decision, isCounted } from "../../decisions/decision.ts";
import type { WaiterHint } from "../../policy/request.ts";

/** Whether a waiter asks again after a decision. */
export function keepsWaiting(
  { allowed, retryAfterMs, onlyHeld }: Decision,
  { leftMs = Number.POSITIVE_INFINITY }: WaiterHint,
): boolean {
  if (allowed || retryAfterMs === null) return false;
  return onlyHeld ? leftMs > 0 : leftMs >= retryAfterMs;
}

/** Whether a decision goes to the telemetry. A wait must hide neither a threshold, nor an outage or overload. */
export function isReported(decision: Decision, waiter: WaiterHint | undefined): boolean {
  if (waiter?.deniedBy !== undefined) return !decision.allowed;
  if (waiter === undefined || !keepsWaiting(decision, waiter)) return true;
  return decision.crossed !== undefined || (!isCounted(decision) && waiter.deniedMs === undefined);
}
