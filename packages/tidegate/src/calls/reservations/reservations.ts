// Limiter.reserve(), for work whose cost is known only afterwards. It takes an estimate of the units, and the permits
// of concurrency limits, and holds both until the reservation is settled (settlements.ts).
//
// Our own callers pass hints, if a denial is not their last word:
//
//   waiter         a job of schedule(), which waits for its turn after any denial
//   awaitsPermit   a middleware, which asks again shortly if only permits are lacking
//
// A part is one counter that the call touches: that of a policy, a unit and a key.

import type { Limiter, Requests, Reservation, ReserveOptions } from "../../limiter.ts";
import { memoize } from "../../platform/memoize.ts";
import type { ReserveHints } from "../../policy/hints.ts";
import type { Policy } from "../../policy/policy.ts";
import { recordUs } from "../../policy/policy-settings.ts";
import { rejectBareNumber, requestError, validateId } from "../../policy/request.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { denies, hasOnlyPermits } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import { createSystemId } from "../../runtime/system.ts";
import { untilAborted } from "../abort.ts";
import type { CallContext } from "../call-context.ts";
import { buildListDecision, lacksPermit, reportDecision } from "../lists/list-decision.ts";
import { take } from "../lists/take.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { reserveQueuePositions } from "../waiting/queue-positions.ts";
import { answerGivenUp, answerWaiter, type WaiterAnswer } from "../waiting/waiter-answer.ts";
import {
  buildEmptyReservation,
  buildReservation,
  copyRequests,
  findPermitTtlUs,
} from "./build-reservation.ts";
import { extend, settle } from "./settlements.ts";

const DEFAULT_TTL_MS = 60_000;

/** The calls for reservations, with the hints that `Limiter` does not show. */
export interface Reservations extends Pick<Limiter, "settle" | "extend"> {
  reserve(
    requests: Requests,
    options?: ReserveOptions,
    hints?: ReserveHints,
  ): Promise<WaiterAnswer>;
}

export function createReservations(context: CallContext): Reservations {
  const calls: Reservations = {
    reserve: (requests, options, hints) =>
      context.calls.run<Reservation>("reserve", options, () => {
        const answer = reserve(createParts(context, requests, hints), options, hints);
        if (options?.signal === undefined || options.id !== undefined) return answer;
        return releaseIfAborted(calls, Promise.resolve(answer), options.signal);
      }),
    settle: (held, used, options) =>
      context.calls.run("settle", options, () => settle(context, held, used)),
    extend: (held, options) => context.calls.run("extend", options, () => extend(context, held)),
  };
  return calls;
}

function reserve(
  list: PartList,
  options?: ReserveOptions,
  hints?: ReserveHints,
): Awaitable<Reservation> {
  list.addUnitsForBlocks();
  const parts = list.isBlocked ? [] : list.parts;

  // Under `blockFor`, a denial blocks the key. That must not happen to a caller who is going to ask again.
  const waiter = hints?.waiter;
  const awaitsPermit = hints?.awaitsPermit && parts.some(({ policy }) => policy.hasPermits);
  const defersBlock = awaitsPermit && parts.some(({ policy }) => policy.blockUs > 0);
  if (waiter || defersBlock) {
    for (const part of parts) part.policy = withoutBlockFor(part.policy);
  }

  // Only the caller's own id can have been used before. A client of the service may bring a new one as a hint.
  const isNewId = options?.id === undefined;
  const givenId = isNewId ? hints?.newId : options?.id;
  validateId(givenId);
  const id = givenId ?? createSystemId();
  if (waiter?.deniedBy !== undefined) return answerGivenUp(list, waiter, id);

  // The store records the units under the id, for the settlement. A permit is its own record.
  const permitTtlUs = findPermitTtlUs(parts);
  const ttlUs = readDurationUs("ttl", options?.ttl, Math.max(DEFAULT_TTL_MS, permitTtlUs / 1_000));
  const needsRecord = !parts.every(({ policy }) => hasOnlyPermits(policy));
  const taken = take(parts, {
    record: needsRecord ? { id, ttlUs, fresh: isNewId, holds: true } : undefined,
    permit: permitTtlUs > 0 ? id : undefined,
    freshPermit: givenId === undefined,
    isOnce: isNewId,
    waiter: waiter && reserveQueuePositions(list, waiter),
  });

  return andThen(taken, (outcomes) => {
    if (awaitsPermit && lacksOnlyPermits(parts)) {
      return { ...buildEmptyReservation(list, buildListDecision(list), id), provisional: true };
    }
    if (defersBlock && parts.some(denies)) {
      // Another limit has denied, which is final. Decide again without the hint, so that `blockFor` applies.
      return reserve(recreateParts(list, hints), options) as Reservation;
    }

    const terms = { id, recordTtlUs: needsRecord ? ttlUs : undefined };
    if (waiter) return answerWaiter(list, waiter, terms, outcomes);
    return buildReservation(list, reportDecision(list), terms, outcomes);
  });
}

/** Returns a policy whose denials start no block. A running block still holds. */
const withoutBlockFor = memoize((policy: Policy) => {
  if (policy.blockUs === 0) return policy;
  return { ...policy, blockUs: 0, identity: `${policy.identity} waits` };
});

function lacksOnlyPermits(parts: readonly CallPart[]): boolean {
  const denied = parts.filter(denies);
  return denied.length > 0 && denied.every(({ policy, decision }) => lacksPermit(policy, decision));
}

function recreateParts(list: PartList, hints: ReserveHints | undefined): PartList {
  const requests = copyRequests(list);
  return createParts(list.context, list.isList ? requests : requests[0]!, hints);
}

/** After an abort, the caller never receives the id that we have generated. So only we can end the reservation. */
function releaseIfAborted(
  calls: Reservations,
  answer: Promise<Reservation>,
  signal: AbortSignal,
): Promise<Reservation> {
  const release = (reservation: Reservation) => {
    const holdsAnything = reservation.ttlMs > 0 || reservation.permitTtlMs > 0;
    return holdsAnything ? calls.settle(reservation, 0) : undefined;
  };

  // Nobody awaits the release, so its errors are dropped. The reservation then expires by itself.
  untilAborted(answer, signal).catch(() => answer.then(release).catch(() => undefined));
  return answer;
}

/** Parses a duration among the options of a call, such as "30s". */
export function readDurationUs(field: string, duration: unknown, defaultMs: number): number {
  rejectBareNumber(field, duration);

  try {
    return recordUs(field, duration, defaultMs);
  } catch {
    throw requestError(field, 'a duration such as "30s", of at most 1d', duration);
  }
}
