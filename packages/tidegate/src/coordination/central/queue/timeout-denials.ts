// Chooses the policies whose late calls a store should drop. That spares a denied request its charge. But if the
// store's reply is lost too, a request that the fallback has allowed is then never counted.

import type { Policy } from "../../../policy/policy.ts";
import { MAX_QUEUE_MS } from "../../../ports/timer.ts";

/** Whether a request that the store would allow may be denied when its timeout ends. */
export function mayDenyAtTimeout(
  { onStoreFailure, timeoutMs }: Policy,
  maxQueueMs = MAX_QUEUE_MS,
): boolean {
  // In the service, a call cannot wait for a busy store any longer, and is denied as overload.
  const isTimeoutTheDeadline = maxQueueMs <= timeoutMs;
  return isTimeoutTheDeadline || onStoreFailure === "deny" || onStoreFailure === "share";
}
