// reserve, settle and extend over the network. A reservation is held by the service or, if that was unavailable, by
// the fallback in the client. It charges an estimate, which its settlement replaces by the units that were used.

import type { Held, Requests, Reservation, Settlement, Used } from "tidegate";
import {
  createSystemId,
  holdsNothing,
  isReported,
  isUnavailable,
  NOTHING_HELD,
  type Reservations,
  runCall,
  validateCost,
} from "tidegate/internal";
import { MAX_RECORD_MS, rejectBareNumber } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { failOpen } from "./fallback/uncounted.ts";
import type { Remote } from "./remote.ts";
import type { RequestDenials } from "./remote-call.ts";
import { heldBody, listIn, requestsBody, withId } from "./request-bodies.ts";

/** Receives each settlement as it starts, so that waiting jobs can be woken when it ends. */
type FollowSettlement = (held: Held, result: Promise<Settlement>) => Promise<Settlement>;

/** Ends a reservation that its caller will never settle. Without `used`, its estimate stays charged. */
type Abandon = (held: Held, used: number | undefined) => void;

type ReserveArguments = Parameters<Reservations["reserve"]>;
type ReserveOptions = NonNullable<ReserveArguments[1]>;
type ReserveHints = NonNullable<ReserveArguments[2]>;

export function createReservations(remote: Remote, follow: FollowSettlement): Reservations {
  const settleAndFollow: Reservations["settle"] = (held, used, options) => {
    const result = runCall("settle", options, () => settle(remote, held, used));
    return follow(held, result);
  };
  const abandon: Abandon = (held, used) => {
    if (!holdsNothing(held)) settleAndFollow(held, used).catch(() => undefined);
  };

  return {
    reserve: (requests, options = {}, hints = {}) =>
      runCall("reserve", options, () => reserve(remote, abandon, requests, options, hints)),
    settle: settleAndFollow,
    extend: (held, options) => runCall("extend", options, () => extend(remote, held)),
  };
}

async function reserve(
  remote: Remote,
  abandon: Abandon,
  requests: Requests,
  { id, ttl, signal }: ReserveOptions,
  { maxQueueMs, ...hints }: ReserveHints,
): Promise<Reservation> {
  rejectBareNumber("ttl", ttl);
  const requested = requestsBody(requests);
  // Unless the caller has chosen an id, the client does. Then it can settle even if the answer is lost, and it must,
  // because the caller never learns that id.
  const newId = id === undefined ? createSystemId() : undefined;

  const fallback = async (denials: RequestDenials): Promise<Reservation> => {
    const unheld = { id: id ?? createSystemId(), ...NOTHING_HELD };
    const decision = await remote.mirror.decide(requested, denials, (limiter, known) =>
      (limiter as Reservations).reserve(known, { id, ttl }, hints),
    );
    return { ...unheld, ...decision, requests: listIn(requested) };
  };

  // This runs only after the timeout of the call below. `granted` is undefined if the answer is lost.
  const late = async (granted: Reservation | undefined) => {
    const returned = await pending.catch(() => undefined);
    if (newId === undefined) return;

    const orphan = granted ?? { ...requested, id: newId, ttlMs: MAX_RECORD_MS };
    // If the fallback has let the work run, its estimate stays charged.
    abandon(orphan, returned?.allowed ? undefined : 0);
  };

  const body = { ...withId(requested, id), ttl, ...hints, newId };
  const handlers = { fallback, late, maxQueueMs };
  const pending: Promise<Reservation> = remote.call({ method: "reserve", body }, handlers);
  const reservation = await pending;

  // A caller who has aborted does not receive the reservation.
  if (signal?.aborted && newId !== undefined) abandon(reservation, 0);

  if (isReported(reservation, hints.waiter) && !("provisional" in reservation)) {
    remote.report(reservation, requested);
  }
  return reservation;
}

/** Settles a reservation at the side that granted it. */
async function settle(remote: Remote, reservation: Held, used: Used): Promise<Settlement> {
  const held = heldBody(reservation);
  // JSON would turn NaN into null, which keeps the estimate.
  for (const cost of [used].flat()) {
    if (cost !== undefined) validateCost(cost, "used");
  }

  const local = await remote.inFallback((limiter) => limiter.settle(held, used));
  if (local !== undefined) return local;

  const post = (used: Used) => {
    const body = { ...held, used };
    return remote.send<Settlement>({ method: "settle", body }, { held: reservation });
  };

  // If the service is unavailable, the resender repeats the attempt in the background.
  let attempts = 0;
  const attempt = async () => {
    attempts += 1;
    try {
      return await post(used);
    } catch (error) {
      if (attempts === 1 || isUnavailable(error)) throw error;

      // The service has rejected a retry. The caller has moved on and cannot correct it, so release the permits.
      const message = `A pending settlement was rejected, and the estimate stays charged: ${messageOf(error)}`;
      remote.telemetry.onWarning?.({ code: "TIDEGATE_SETTLEMENT_LOST", message });
      return post(undefined);
    }
  };
  return remote.resender.settle(held, attempt, () => failOpen(listIn(held)[0]!));
}

async function extend(remote: Remote, reservation: Held): Promise<boolean> {
  const body = heldBody(withoutFailOpen(reservation));
  const local = await remote.inFallback((limiter) => limiter.extend(body));
  return local ?? remote.send({ method: "extend", body }, { held: reservation });
}

/** Leaves out the requests of a list that were allowed without a count. They would seem to be lost. */
function withoutFailOpen(held: Held): Held {
  // The argument is not validated yet, so it may be anything.
  const { parts, requests } = (held ?? {}) as Partial<Reservation>;
  const counted = requests?.filter((_, index) => parts?.[index]?.source !== "fail-open");
  return counted?.length ? { ...held, requests: counted } : held;
}
