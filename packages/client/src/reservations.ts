// reserve, settle and extend over the network.

import type { Held, Limiter, Reservation, Settlement, Used } from "tidegate";
import { abortable, createSystemId, isUnavailable, validateCost } from "tidegate/internal";
import { failOpen, type Remote, type RequestDenials } from "./remote.ts";
import { durationBody, heldBody, listIn, requestsBody, withId } from "./request-bodies.ts";
import { IS_PROCESS } from "./runtime/platform.ts";

export function createReservations(
  remote: Remote,
  settling: (held: Held, result: Promise<Settlement>) => Promise<Settlement>,
) {
  const { mirror, resender } = remote;

  /** Changes a reservation in the fallback. Returns undefined if the fallback has not granted it. */
  async function inFallback<Result>(
    change: (local: Limiter) => Promise<Result>,
  ): Promise<Result | undefined> {
    remote.requireOpen();
    try {
      return remote.hasFallenBack ? await change(mirror.limiter) : undefined;
    } catch {
      return undefined;
    }
  }

  async function settle(reservation: Held, used: Used): Promise<Settlement> {
    const held = heldBody(reservation);
    // JSON would turn NaN into null, which keeps the estimate.
    for (const cost of [used].flat()) if (cost !== undefined) validateCost(cost, "used");
    const call = { method: "settle", body: { ...held, used } } as const;
    const unsent = (pending: boolean) => ({
      ...failOpen(listIn(held)[0]!),
      settled: false,
      pending,
    });
    const local = await inFallback((limiter) => limiter.settle(held, used));
    if (local !== undefined) return local;
    // The first settlement counts, also if it has not arrived yet.
    if (resender.has(held)) return unsent(true);
    return remote.send<Settlement>(call).catch((error) => {
      if (!isUnavailable(error)) throw error;
      if (held.ttlMs === 0) return unsent(false);
      // An edge runtime cancels the timers of a request when its response is sent.
      if (IS_PROCESS && resender.add(held, () => remote.send(call))) return unsent(true);
      throw error;
    });
  }

  const calls: Pick<Limiter, "reserve" | "settle" | "extend"> = {
    reserve: (requests, { id, ttl, signal } = {}) =>
      abortable(signal, async () => {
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
        const reservation = await remote.call({ method: "reserve", body }, { fallback, late: end });
        if (signal?.aborted) end(reservation, 0);
        return remote.reported(reservation, asked);
      }),
    settle: (held, used, options) =>
      settling(
        held,
        abortable(options?.signal, () => settle(held, used)),
      ),
    extend: (held, options) =>
      abortable(options?.signal, async () => {
        const body = heldBody(held);
        return (
          (await inFallback((local) => local.extend(body))) ??
          remote.send({ method: "extend", body })
        );
      }),
  };
  return calls;
}
