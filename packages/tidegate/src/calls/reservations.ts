// reserve, settle and refund: for costs that are known only later, and units that were not needed.

import type { Limiter, ReserveRequest } from "../limiter.ts";
import { countedKey } from "../policy/counted-key.ts";
import { recordUs } from "../policy/policy.ts";
import { requestError, validateCost } from "../policy/request.ts";
import { createSystemId } from "../runtime/system.ts";
import {
  abortable,
  type CallContext,
  orLater,
  refusePermits,
  reported,
  validateCheck,
  validateHeld,
} from "./call-context.ts";

const DEFAULT_TTL_MS = 60_000;

export function createReservations(
  context: CallContext,
): Pick<Limiter, "reserve" | "settle" | "refund"> {
  async function reserve(request: ReserveRequest) {
    const entry = validateCheck(context, request);
    refusePermits(entry);
    if (request.ownLimits !== undefined) {
      throw requestError("ownLimits", "left out for a reservation", request.ownLimits);
    }
    const ttlUs = readTtl(request.ttl);
    const { key, id = createSystemId(), cost = 1 } = request;
    const target = context.entries.target(entry, key, cost);
    const answer = { key, id, cost, ttlMs: ttlUs / 1_000 };
    if (target.fixed !== undefined) return { ...reported(context, target.fixed, cost), ...answer };
    const { policy, store } = target;
    const parts = [{ policy, key: countedKey(key), cost }];
    const record = { id, ttlUs, fresh: request.id === undefined };
    const { decision } = await store.run({ kind: "take", parts, record, receiptUs: ttlUs });
    return { ...reported(context, orLater(target, decision), cost), ...answer };
  }

  return {
    reserve: (request, options) => abortable(options?.signal, () => reserve(request)),
    settle: (reservation, actual, options) =>
      abortable(options?.signal, async () => {
        const { entry, target } = validateHeld(context, reservation);
        validateActual(actual);
        refusePermits(entry);
        // A key without a limit may use any number of units; a blocked key has reserved none.
        if (target.fixed !== undefined) {
          return { ...target.fixed, settled: target.fixed.allowed };
        }
        const { policy, store } = target;
        const part = { policy, key: countedKey(reservation.key), cost: actual };
        const outcome = await store.run({ kind: "settle", parts: [part], id: reservation.id });
        return { ...outcome.decision, settled: outcome.done };
      }),
    refund: (request, options) =>
      abortable(options?.signal, async () => {
        const entry = validateCheck(context, request);
        refusePermits(entry);
        const target = context.entries.target(entry, request.key);
        if (target.fixed !== undefined) return target.fixed;
        const { policy, store } = target;
        const { key, cost = 1, id } = request;
        const { decision } = await store.run({
          kind: "give",
          part: { policy, key: countedKey(key), cost },
          takenAt: Number.POSITIVE_INFINITY,
          record: id === undefined ? undefined : { id, ttlUs: policy.idTtlUs },
        });
        return decision;
      }),
  };
}

function readTtl(ttl: unknown): number {
  try {
    return recordUs("ttl", ttl, DEFAULT_TTL_MS);
  } catch {
    throw requestError("ttl", 'a duration such as "30s", of at most 1d', ttl);
  }
}

function validateActual(actual: unknown): void {
  try {
    validateCost(actual);
  } catch {
    throw requestError("actual", "a whole number of units", actual);
  }
}
