// A job in schedule() calls `reserve` again and again, so most of its denials are not final. The job and `reserve` both
// use this rule to tell which denial ends the wait. Normally, only that one is reported to the telemetry.

import type { WaiterHint } from "../policy/hints.ts";
import { type Decision, isCounted } from "./decision.ts";

/** Whether a waiting job asks again after this decision. */
export function keepsWaiting(
  { allowed, retryAfterMs, onlyHeld }: Decision,
  { leftMs = Number.POSITIVE_INFINITY }: WaiterHint,
): boolean {
  if (allowed || retryAfterMs === null) return false;

  // Permits and held units may come back at any time, so `retryAfterMs` is only a hint for them.
  if (onlyHeld) return leftMs > 0;
  return leftMs >= retryAfterMs;
}

/** Whether a decision goes to the telemetry. */
export function isReported(decision: Decision, waiter: WaiterHint | undefined): boolean {
  if (waiter === undefined) return true;

  // A job that has given up takes nothing, so it must never be counted as allowed.
  const hasGivenUp = waiter.deniedBy !== undefined;
  if (hasGivenUp) return !decision.allowed;

  if (!keepsWaiting(decision, waiter)) return true;

  // The job waits on. Its denial is still reported if it has crossed a threshold, or is the first and shows an outage
  // or overload, in which the store has counted nothing.
  const isFirstDenial = waiter.deniedMs === undefined;
  return decision.crossed !== undefined || (isFirstDenial && !isCounted(decision));
}
