// Reservations, refunds and permits over the network. Units that the fallback has granted return to the fallback.

import type { CheckRequest, Decision, Held, Limiter, Permit, Timer } from "tidegate";
import { abortable, createSystemId, withPermit } from "tidegate/internal";
import { hasTrait } from "tidegate/validation";
import type { Call, Denials, Remote } from "./remote.ts";
import { checkBody, heldBody } from "./request-bodies.ts";

export function createReservations(remote: Remote): Pick<Limiter, "reserve" | "settle" | "refund"> {
  return {
    reserve: (request, options) =>
      abortable(options?.signal, async () => {
        const check = checkBody(request);
        const { ttl } = request;
        const body = { ...check, ttl: typeof ttl === "number" ? `${ttl}ms` : ttl };
        const fallback = async ([denial]: Denials) => {
          const empty = holdNothing(denial ?? remote.decideUnknown(check), check);
          return empty ? { ...empty, ttlMs: 0 } : remote.mirror.limiter.reserve(request);
        };
        const reservation = await remote.call({ method: "reserve", body }, { fallback });
        remote.telemetry.decided?.(reservation, reservation.cost);
        return reservation;
      }),
    settle: (held, actual, options) =>
      abortable(options?.signal, () => {
        const body = { ...heldBody(held), actual };
        return change(remote, { method: "settle", body }, (local) => local.settle(held, actual));
      }),
    refund: (request, options) =>
      abortable(options?.signal, () => remote.call({ method: "refund", body: checkBody(request) })),
  };
}

type Permits = Pick<Limiter, "acquire" | "release" | "extend" | "withPermit">;

export function createPermits(remote: Remote, timer: Timer): Permits {
  const changePermit = (method: "release" | "extend", permit: Held) =>
    change(remote, { method, body: heldBody(permit) }, (local) => local[method](permit));
  const permits: Permits = {
    acquire: (request, options) =>
      abortable(options?.signal, async () => {
        const body = checkBody(request);
        const fallback = async ([denial]: Denials) => {
          const empty = holdNothing(denial ?? remote.decideUnknown(body), body);
          return empty ? { ...empty, ttlMs: 0 } : remote.mirror.limiter.acquire(body);
        };
        // The caller never receives the new id of a late or aborted permit, so only this call can release it.
        const drop = (permit: Permit) => {
          if (body.id === undefined && permit.allowed) permits.release(permit).catch(() => false);
        };
        const permit = await remote.call<Permit>(
          { method: "acquire", body },
          { fallback, late: drop },
        );
        if (options?.signal?.aborted) drop(permit);
        remote.telemetry.decided?.(permit, permit.cost);
        return permit;
      }),
    release: (permit, options) => abortable(options?.signal, () => changePermit("release", permit)),
    extend: (permit, options) => abortable(options?.signal, () => changePermit("extend", permit)),
    withPermit(request, work, options) {
      const acquire = async () => {
        const permit = await permits.acquire(request, options);
        const { limits } = remote.describe(permit.policy, permit.key);
        const held = limits.filter((limit) => hasTrait([limit], "holdsPermits"));
        // A new permit has a full ttl; one that was held under this id has only the rest.
        const isNew = request.id === undefined || held.length === 0;
        return {
          permit,
          ttlMs: isNew ? permit.ttlMs : Math.min(...held.map(({ windowMs }) => windowMs)),
        };
      };
      return withPermit(permits, acquire, timer, work, options?.signal);
    },
  };
  return permits;
}

function holdNothing(decision: Decision | undefined, request: CheckRequest) {
  const { key, id = createSystemId(), cost = 1 } = request;
  return decision && { ...decision, key, id, cost };
}

/** Changes held units in the fallback if it has granted them, otherwise at the service. */
async function change<Result>(
  remote: Remote,
  call: Call,
  inFallback: (local: Limiter) => Promise<Result>,
): Promise<Result> {
  remote.requireOpen();
  try {
    if (remote.hasFallenBack) return await inFallback(remote.mirror.limiter);
  } catch {
    // The fallback does not hold them.
  }
  return remote.call(call);
}
