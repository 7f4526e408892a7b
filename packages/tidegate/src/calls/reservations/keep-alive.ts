// Extends a reservation in time while its work runs.

import type { Limiter, Reservation } from "../../limiter.ts";
import type { Timer } from "../../ports/timer.ts";

/** Extensions per ttl, so that one failed call does not lose the reservation. */
const EXTENSIONS_PER_TTL = 3;

/** Extends a reservation until the returned function is called. Aborts `lost` if it is lost, or its ttl has ended. */
export function keepAlive(
  limiter: Pick<Limiter, "extend">,
  timer: Timer,
  reservation: Reservation,
  lost: AbortController,
): () => void {
  const ttlMs = Math.min(reservation.ttlMs, reservation.permitTtlMs || reservation.ttlMs);
  // There is nothing to keep, for example because the key has no limit.
  if (ttlMs === 0) return () => {};
  const pauseMs = Math.max(Math.floor(ttlMs / EXTENSIONS_PER_TTL), 1);
  let stopped = false;
  const lose = () =>
    lost.abort(new Error(`the reservation "${reservation.id}" is not held any more`));
  let cancelEnd = timer.after(ttlMs, lose);
  let cancelPause = timer.after(pauseMs, extend);
  function stop() {
    stopped = true;
    cancelPause();
    cancelEnd();
  }
  async function extend() {
    // The ttl counts from before the call, because the store restarts it before its answer arrives.
    const cancelNext = timer.after(ttlMs, lose);
    const held = await limiter.extend(reservation).catch(() => undefined);
    if (stopped || held !== true) cancelNext();
    if (stopped) return;
    if (held === false) {
      stop();
      lose();
      return;
    }
    if (held === true) {
      cancelEnd();
      cancelEnd = cancelNext;
    }
    cancelPause = timer.after(pauseMs, extend);
  }
  return stop;
}
