// Ends a reservation whose caller has gone before the answer. If the service has generated its id, nobody else knows
// that id, so its permits would stay taken until their ttl.

import type { Limiter, Reservation } from "tidegate";
import { holdsNothing } from "tidegate/internal";
import type { CallInput } from "./requests.ts";

/** A call that has ended without a caller. */
interface UnreceivedCall {
  readonly input: CallInput & { readonly newId?: string | undefined };
  readonly result: unknown;
}

/**
 * Does nothing for the results of other calls, or if the caller has chosen the id, and so can retry or settle.
 * @param used 0 gives the units back. With undefined, the estimate stays charged.
 */
export function releaseUnreceived(
  limiter: Limiter,
  { input, result }: UnreceivedCall,
  used: 0 | undefined,
): void {
  const isIdKnown = input.id !== undefined || input.newId !== undefined;
  if (isIdKnown || !isReservation(result) || holdsNothing(result)) return;

  // Nobody awaits the release, so its errors are dropped. The reservation then expires by itself.
  limiter.settle(result, used).catch(() => undefined);
}

function isReservation(result: unknown): result is Reservation {
  return typeof result === "object" && result !== null && "permitTtlMs" in result;
}
