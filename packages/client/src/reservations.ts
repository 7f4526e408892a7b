// reserve, settle and extend over the network.

import type { Held, Reservation, Settlement, Used } from "tidegate";
import {
  createSystemId,
  isReported,
  isUnavailable,
  type Reservations,
  runCall,
  validateCost,
} from "tidegate/internal";
import { MAX_RECORD_MS, rejectBareNumber } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import type { Remote, RequestDenials } from "./remote.ts";
import { heldBody, listIn, requestsBody, withId } from "./request-bodies.ts";
import { failOpen } from "./uncounted.ts";

export function createReservations(
  remote: Remote,
  settling: (held: Held, result: Promise<Settlement>) => Promise<Settlement>,
) {
  const { mirror } = remote;
  const calls: Reservations = {
    reserve: (requests, options = {}, { maxQueueMs, ...hints } = {}) =>
      runCall("reserve", options, async () => {
        const { id, ttl, signal } = options;
        rejectBareNumber("ttl", ttl);
        const asked = requestsBody(requests);
        const fallback = async (denials: RequestDenials): Promise<Reservation> => ({
          id: id ?? createSystemId(),
          ttlMs: 0,
          permitTtlMs: 0,
          ...(await mirror.decide(asked, denials, (limiter, known) =>
            (limiter as Reservations).reserve(known, { id, ttl }, hints),
          )),
          requests: listIn(asked),
        });
        const newId = id === undefined ? createSystemId() : undefined;
        // The caller never receives the new id of a late, lost or aborted reservation, so only this call can end it.
        const end = (held: Held, used?: number) => {
          if (id === undefined && held.ttlMs !== 0) calls.settle(held, used).catch(() => undefined);
        };
        const body = { ...withId(asked, id), ttl, ...hints, newId };
        const late = async (granted: Reservation | undefined) => {
          const isUsed = (await answer.catch(() => undefined))?.allowed;
          end(granted ?? { ...asked, id: newId!, ttlMs: MAX_RECORD_MS }, isUsed ? undefined : 0);
        };
        const answer: Promise<Reservation> = remote.call(
          { method: "reserve", body },
          { fallback, late, maxQueueMs },
        );
        const reservation = await answer;
        if (signal?.aborted) end(reservation, 0);
        return !isReported(reservation, hints.waiter) || "provisional" in reservation
          ? reservation
          : remote.reported(reservation, asked);
      }),
    settle: (held, used, options) =>
      settling(
        held,
        runCall("settle", options, () => settle(remote, held, used)),
      ),
    extend: (held, options) =>
      runCall("extend", options, async () => {
        const body = heldBody(withoutFailOpen(held));
        return (
          (await remote.inFallback((local) => local.extend(body))) ??
          remote.send({ method: "extend", body }, { held })
        );
      }),
  };
  return calls;
}

/** Settles a reservation at the side that granted it. */
async function settle(remote: Remote, reservation: Held, used: Used): Promise<Settlement> {
  const held = heldBody(reservation);
  // JSON would turn NaN into null, which keeps the estimate.
  for (const cost of [used].flat()) if (cost !== undefined) validateCost(cost, "used");
  const local = await remote.inFallback((limiter) => limiter.settle(held, used));
  const post = (used: Used) => {
    const body = { ...held, used };
    return remote.send<Settlement>({ method: "settle", body }, { held: reservation });
  };
  let attempts = 0;
  const send = async () => {
    attempts += 1;
    try {
      return await post(used);
    } catch (error) {
      if (attempts === 1 || isUnavailable(error)) throw error;
      // The caller has moved on and cannot correct it, so at least release the permits.
      const message = `A pending settlement was rejected, and the estimate stays charged: ${messageOf(error)}`;
      remote.telemetry.onWarning?.({ code: "TIDEGATE_SETTLEMENT_LOST", message });
      return post(undefined);
    }
  };
  return local ?? remote.resender.settle(held, send, () => failOpen(listIn(held)[0]!));
}

/** Leaves out the requests of a list that were allowed without a count. They would seem to be lost. */
function withoutFailOpen(held: Held): Held {
  const { parts, requests } = Object(held) as Partial<Reservation>;
  const counted = requests?.filter((_, index) => parts?.[index]?.source !== "fail-open");
  return counted?.length ? { ...held, requests: counted } : held;
}
