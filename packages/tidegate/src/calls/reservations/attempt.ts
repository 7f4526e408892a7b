// One attempt to reserve. It takes the units and the permits of a call under one id, by which they are settled later.
//
// A "part" is one counter that the call touches: that of a policy, a unit and a key. The stores write their decision
// into each part, because that saves an allocation.

import type { Reservation, ReserveOptions } from "../../limiter.ts";
import { memoize } from "../../platform/memoize.ts";
import type { ReserveHints } from "../../policy/hints.ts";
import type { Policy } from "../../policy/policy.ts";
import { validateId } from "../../policy/request.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { CallPart, Outcome } from "../../ports/store.ts";
import { createSystemId } from "../../runtime/system.ts";
import { readDurationUs } from "../call-duration.ts";
import { reportDecision } from "../lists/report-decision.ts";
import { take } from "../lists/take.ts";
import type { PartList } from "../requests/parts.ts";
import { buildReservation, findPermitTtlUs, type ReservationTerms } from "./build-reservation.ts";
import { prepareWaiterTake } from "./waiters/queue-positions.ts";
import { answerWaiter } from "./waiters/waiter-answer.ts";

const DEFAULT_TTL_MS = 60_000;

/**
 * Who has chosen the id of a reservation:
 * - "caller": the application, with the option `id`. The call may be a retry, and may be retried.
 * - "client": a client of the service, with the hint `newId`. It is for one call, but that may arrive twice.
 * - "limiter": this limiter, at random.
 */
type IdSource = "caller" | "client" | "limiter";

/**
 * The guarantees that a take gives to the store, by the source of its id:
 * - `fresh`: the id belongs to no earlier call, so the store need not look for a record under it.
 * - `freshPermit`: not even a duplicate of this call can hold a permit under it.
 * - `isOnce`: no retry will follow, so a permit that is granted after the timeout must be released.
 */
const GUARANTEES_BY_ID_SOURCE = {
  caller: { fresh: false, freshPermit: false, isOnce: false },
  client: { fresh: true, freshPermit: false, isOnce: true },
  limiter: { fresh: true, freshPermit: true, isOnce: true },
} as const;

/** One call of `reserve`, with valid requests and a valid id. */
export interface Attempt {
  readonly list: PartList;
  /** The parts to take: none if an override blocks one of the keys. */
  readonly parts: CallPart[];
  readonly id: string;
  readonly idSource: IdSource;
  readonly options: ReserveOptions | undefined;
  readonly hints: ReserveHints | undefined;
}

/** Builds the result of an attempt, once the stores have decided its parts. */
export type Conclude = (
  attempt: Attempt,
  terms: ReservationTerms,
  outcomes: Outcome[],
) => Reservation;

/** @throws TidegateError INVALID_REQUEST for an invalid id. */
export function createAttempt(
  list: PartList,
  options?: ReserveOptions,
  hints?: ReserveHints,
): Attempt {
  list.addUnitsForBlocks();

  const idSource = findIdSource(options, hints);
  const givenId = idSource === "caller" ? options?.id : hints?.newId;
  validateId(givenId);

  const id = givenId ?? createSystemId();
  const parts = list.isBlocked ? [] : list.parts;
  return { list, parts, id, idSource, options, hints };
}

/**
 * Takes the units and the permits of an attempt from the stores, and returns the result of `conclude`.
 * @throws TidegateError INVALID_REQUEST for an invalid `ttl`.
 */
export function runAttempt(attempt: Attempt, conclude: Conclude): Awaitable<Reservation> {
  const { list, parts, id, idSource, options, hints } = attempt;
  const permitTtlUs = findPermitTtlUs(parts);
  const defaultTtlMs = Math.max(DEFAULT_TTL_MS, permitTtlUs / 1_000);
  const ttlUs = readDurationUs("ttl", options?.ttl, defaultTtlMs);

  // The store records the units under the id, for the settlement. A permit is its own record.
  const needsRecord = !parts.every(({ policy }) => hasOnlyPermits(policy));
  const terms = { id, recordTtlUs: needsRecord ? ttlUs : undefined };

  const { fresh, freshPermit, isOnce } = GUARANTEES_BY_ID_SOURCE[idSource];
  const taken = take(parts, {
    record: needsRecord ? { id, ttlUs, fresh, holds: true } : undefined,
    permit: permitTtlUs > 0 ? id : undefined,
    freshPermit,
    isOnce,
    waiter: hints?.waiter ? prepareWaiterTake(list, hints.waiter) : undefined,
  });
  return andThen(taken, (outcomes) => conclude(attempt, terms, outcomes));
}

/** The usual conclusion: reports the decision to the telemetry, and returns the reservation. */
export const reportAndBuild: Conclude = ({ list, hints }, terms, outcomes) => {
  if (hints?.waiter) return answerWaiter(list, hints.waiter, terms, outcomes);
  return buildReservation(list, reportDecision(list), terms, outcomes);
};

/** Turns off `blockFor` in an attempt whose caller is going to ask again. Its denial must not block the key. */
export function deferBlocks({ parts }: Attempt): void {
  for (const part of parts) part.policy = withoutBlockFor(part.policy);
}

function findIdSource(options?: ReserveOptions, hints?: ReserveHints): IdSource {
  if (options?.id !== undefined) return "caller";
  return hints?.newId === undefined ? "limiter" : "client";
}

/** Returns a policy whose denials start no block. A running block still holds. */
const withoutBlockFor = memoize((policy: Policy) => {
  if (policy.blockUs === 0) return policy;
  return { ...policy, blockUs: 0, identity: `${policy.identity} waits` };
});
