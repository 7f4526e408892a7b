// reserve, settle and extend over the network.

import type { Held, Limiter, Reservation, Settlement } from "tidegate";
import { abortable, createSystemId, validateCallOptions } from "tidegate/internal";
import type { Remote, RequestDenials } from "./remote.ts";
import { durationBody, heldBody, listIn, requestsBody, withId } from "./request-bodies.ts";
import { settle } from "./settle.ts";

export function createReservations(
  remote: Remote,
  settling: (held: Held, result: Promise<Settlement>) => Promise<Settlement>,
) {
  const { mirror } = remote;
  const calls: Pick<Limiter, "reserve" | "settle" | "extend"> = {
    reserve: (requests, options = {}) =>
      abortable(options.signal, async () => {
        validateCallOptions("reserve", options);
        const { id, ttl, signal } = options;
        const asked = requestsBody(requests);
        const fallback = async (denials: RequestDenials): Promise<Reservation> => ({
          id: id ?? createSystemId(),
          ttlMs: 0,
          permitTtlMs: 0,
          ...(await remote.decideAlone(asked, denials, (known) =>
            mirror.limiter.reserve(known, { id, ttl }),
          )),
          requests: listIn(asked),
        });
        // The caller never receives the new id of a late or aborted reservation, so only this call can end it.
        const end = (reservation: Reservation, used?: number) => {
          if (id === undefined && reservation.ttlMs > 0)
            calls.settle(reservation, used).catch(() => undefined);
        };
        const body = { ...withId(asked, id), ttl: durationBody(ttl) };
        const late = async (granted: Reservation) =>
          end(granted, (await answer.catch(() => undefined))?.allowed ? undefined : 0);
        const answer: Promise<Reservation> = remote.call(
          { method: "reserve", body },
          { fallback, late },
        );
        const reservation = await answer;
        if (signal?.aborted) end(reservation, 0);
        return remote.reported(reservation, asked);
      }),
    settle: (held, used, options) =>
      settling(
        held,
        abortable(options?.signal, () => settle(remote, held, used)),
      ),
    extend: (held, options) =>
      abortable(options?.signal, async () => {
        const body = heldBody(held);
        return (
          (await remote.inFallback((local) => local.extend(body))) ??
          remote.send({ method: "extend", body })
        );
      }),
  };
  return calls;
}
