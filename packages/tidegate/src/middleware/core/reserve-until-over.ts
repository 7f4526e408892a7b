// Decides a request for which a plain check is not enough: it may have to wait in a queue, hold a concurrency permit
// while it runs, or be refunded afterwards. Such a request keeps a reservation until its response is over.

import { scheduleSoon } from "../../calls/waiting/permit-wait.ts";
import type { Decision } from "../../decisions/decision.ts";
import { holdsNothing, holdsPermits } from "../../decisions/holdings.ts";
import type { Limiter, Reservation } from "../../limiter.ts";
import type { QueueHints } from "../../policy/hints.ts";
import { type Charge, requestsOf } from "./charge.ts";
import type { Exchange } from "./exchange.ts";

interface ReserveOptions extends QueueHints {
  /** Called when the response is over. Returns for each charge whether its units are refunded. */
  readonly findRefunds?: () => boolean[];
}

/**
 * Resolves with a denial, or as soon as the request may proceed: after its delay, and with its permits.
 * @param charges one for each policy of the request.
 * @param exchange reports the end of the response, or a disconnect.
 * @returns "gone" if the client disconnected while it waited.
 */
export function reserveUntilOver(
  limiter: Limiter,
  charges: readonly Charge[],
  exchange: Exchange,
  { findRefunds, maxQueueMs }: ReserveOptions,
): Promise<Decision | "gone"> {
  const disconnect = new AbortController();
  const stopWatching = exchange.onceOver(() => {
    if (exchange.abandoned()) disconnect.abort();
  });

  const decided = new Promise<Decision | "gone">((resolve, reject) => {
    // The limiter keeps a reservation alive only until this callback has finished. So the callback lets the request
    // proceed at once, and then stays pending until the response is over.
    const proceedAndHold = (reservation: Reservation) => {
      resolve(reservation);
      return settleWhenOver(limiter, reservation, exchange, findRefunds);
    };

    // If the callback never runs, the result is a denial, or the abort by a disconnect.
    const { signal } = disconnect;
    const onError = (error: unknown) => (error === signal.reason ? resolve("gone") : reject(error));
    const options = { signal, maxQueueMs };
    scheduleSoon(limiter, requestsOf(charges), proceedAndHold, options).then(resolve, onError);
  });
  return decided.finally(stopWatching);
}

/** Settles a reservation at the end of the response. Returns no promise if there will be nothing to settle. */
function settleWhenOver(
  limiter: Limiter,
  reservation: Reservation,
  exchange: Exchange,
  findRefunds: ReserveOptions["findRefunds"],
): Promise<void> | undefined {
  // For example, the key is unlimited, or the store is down and the policy fails open.
  if (holdsNothing(reservation)) return undefined;

  const dependsOnEnd = findRefunds !== undefined || holdsPermits(reservation);
  if (!dependsOnEnd) return undefined;

  return new Promise((resolve) => {
    exchange.onceOver(() => resolve(settle(limiter, reservation, findRefunds)));
  });
}

/** Releases the permits of a reservation, and gives back the units that are refunded. */
async function settle(
  limiter: Limiter,
  reservation: Reservation,
  findRefunds: ReserveOptions["findRefunds"],
): Promise<void> {
  // The actual cost for each policy: 0 is a refund, and undefined keeps the reserved cost.
  const costs = findRefunds?.().map((isRefunded) => (isRefunded ? 0 : undefined)) ?? [];
  const differsByPolicy = new Set(costs).size > 1;
  const actualCost = differsByPolicy ? costs : costs[0];
  if (actualCost === undefined && !holdsPermits(reservation)) return;

  // The response is over, so an error has nowhere to go. The units then stay charged.
  await limiter.settle(reservation, actualCost).catch(() => undefined);
}
