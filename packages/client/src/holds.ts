// Reservations and permits over the network.

import type { CheckRequest, Decision, Limiter, Permit, Timer } from "tidegate";
import { abortable, createSystemId, withPermit } from "tidegate/internal";
import { hasTrait } from "tidegate/validation";
import type { Remote, RequestDenials } from "./remote.ts";
import { changeHeld } from "./remote-calls.ts";
import { checkBody, heldBody } from "./request-bodies.ts";

export function createHolds(
  remote: Remote,
  permits: Pick<Limiter, "release" | "extend">,
  timer: Timer,
) {
  /** A reservation and a permit have the same fields. */
  async function hold(
    method: "reserve" | "acquire",
    body: CheckRequest,
    late?: (held: Permit) => void,
  ): Promise<Permit> {
    const fallback = async ([denial]: RequestDenials) =>
      holdNothing(denial ?? remote.decideUnknown(body), body) ??
      remote.mirror.limiter[method](body);
    const held = await remote.call({ method, body }, { fallback, late });
    remote.telemetry.decided?.(held, held.cost);
    return held;
  }

  const acquire: Limiter["acquire"] = (request, options) =>
    abortable(options?.signal, async () => {
      const body = checkBody(request);
      // The caller never receives the new id of a late or aborted permit, so only this call can release it.
      const drop = (permit: Permit) => {
        if (body.id === undefined && permit.allowed) permits.release(permit).catch(() => false);
      };
      const permit = await hold("acquire", body, drop);
      if (options?.signal?.aborted) drop(permit);
      return permit;
    });

  return {
    reserve: (request, options) =>
      abortable(options?.signal, () => {
        const check = checkBody(request);
        const { ttl } = request;
        const body = { ...check, ttl: typeof ttl === "number" ? `${ttl}ms` : ttl };
        return hold("reserve", body);
      }),
    settle: (held, actual, options) =>
      abortable(options?.signal, () => {
        const body = { ...heldBody(held), actual };
        return changeHeld(remote, { method: "settle", body }, (local) =>
          local.settle(held, actual),
        );
      }),
    acquire,
    withPermit(request, work, options) {
      const acquireWithTtl = async () => {
        const permit = await acquire(request, options);
        const { limits } = remote.describe(permit.policy, permit.key);
        const held = limits.filter((limit) => hasTrait([limit], "holdsPermits"));
        // A new permit has a full ttl; one that was held under this id has only the rest.
        const isNew = request.id === undefined || held.length === 0;
        const ttlMs = isNew ? permit.ttlMs : Math.min(...held.map(({ windowMs }) => windowMs));
        return { permit, ttlMs };
      };
      return withPermit(permits, acquireWithTtl, timer, work, options?.signal);
    },
  } satisfies Partial<Limiter>;
}

function holdNothing(decision: Decision | undefined, request: CheckRequest): Permit | undefined {
  const { key, id = createSystemId(), cost = 1 } = request;
  return decision && { ...decision, key, id, cost, ttlMs: 0 };
}
