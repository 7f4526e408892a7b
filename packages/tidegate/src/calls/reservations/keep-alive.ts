// Keeps a reservation from expiring while its work runs, by extending it several times in each ttl.

import { holdsNothing, holdsPermits } from "../../decisions/holdings.ts";
import type { Limiter, Reservation } from "../../limiter.ts";
import type { Timer } from "../../ports/timer.ts";

/** More than one, so that a single failed call does not lose the reservation. */
const EXTENSIONS_PER_TTL = 3;

/**
 * Extends a reservation until the returned function is called.
 * @param lost is aborted if the store no longer holds the reservation, or if no extension succeeds for a whole ttl.
 */
export function keepAlive(
  limiter: Pick<Limiter, "extend">,
  timer: Timer,
  reservation: Reservation,
  lost: AbortController,
): () => void {
  // There is nothing to extend if the key is unlimited, for example.
  if (holdsNothing(reservation)) return () => {};

  const ttlMs = shortestTtlMs(reservation);
  const intervalMs = Math.max(Math.floor(ttlMs / EXTENSIONS_PER_TTL), 1);
  let isStopped = false;

  // Two timers run. The expiry reports the loss, unless an extension succeeds first and replaces it with a later one.
  let cancelExpiry = timer.after(ttlMs, reportLoss);
  let cancelNextExtension = timer.after(intervalMs, extend);

  async function extend(): Promise<void> {
    // The store restarts the ttl before its answer arrives. To be safe, count the new ttl from before the call.
    const cancelNewExpiry = timer.after(ttlMs, reportLoss);
    const result = await limiter.extend(reservation).then(toResult, () => "unanswered" as const);

    if (result === "extended" && !isStopped) {
      cancelExpiry();
      cancelExpiry = cancelNewExpiry;
    } else {
      cancelNewExpiry();
    }
    if (isStopped) return;

    if (result === "lost") {
      stop();
      reportLoss();
    } else {
      cancelNextExtension = timer.after(intervalMs, extend);
    }
  }

  function stop(): void {
    isStopped = true;
    cancelNextExtension();
    cancelExpiry();
  }

  function reportLoss(): void {
    lost.abort(new Error(`the reservation "${reservation.id}" is not held any more`));
  }

  return stop;
}

function toResult(isHeld: boolean): "extended" | "lost" {
  return isHeld ? "extended" : "lost";
}

/** The permits of concurrency limits have a ttl of their own. */
function shortestTtlMs(reservation: Reservation): number {
  const { ttlMs, permitTtlMs } = reservation;
  return holdsPermits(reservation) ? Math.min(ttlMs, permitTtlMs) : ttlMs;
}
