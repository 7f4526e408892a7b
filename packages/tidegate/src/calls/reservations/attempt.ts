// The steps of one attempt to reserve, in their order:
//
//   createAttempt()   chooses the id of the reservation
//   readTerms()       decides what the stores hold under that id, and for how long
//   hold()            takes the units and permits, and leaves the decisions in the parts
//   conclude()        builds the reservation from those decisions
//
// A part is one counter that the call touches: that of a policy, a unit and a key.

import type { ReserveOptions } from "../../limiter.ts";
import { memoize } from "../../platform/memoize.ts";
import type { ReserveHints, WaiterHint } from "../../policy/hints.ts";
import type { Policy } from "../../policy/policy.ts";
import { recordUs } from "../../policy/policy-settings.ts";
import { rejectBareNumber, requestError, validateId } from "../../policy/request.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import { hasOnlyPermits } from "../../ports/parts.ts";
import type { CallPart, Outcome } from "../../ports/store.ts";
import { createSystemId } from "../../runtime/system.ts";
import { reportDecision } from "../lists/list-decision.ts";
import { take } from "../lists/take.ts";
import type { PartList } from "../requests/parts.ts";
import { prepareWaiterTake } from "../waiting/turns/queue-positions.ts";
import { answerWaiter } from "../waiting/waiter-answer.ts";
import { buildReservation, findPermitTtlUs, type ReservationTerms } from "./build-reservation.ts";

const DEFAULT_TTL_MS = 60_000;

/**
 * Who has chosen the id of a reservation:
 * - "caller": the application, with the option `id`. The call may be a retry, and may be retried.
 * - "client": a client of the service, with the hint `newId`. It is for one call, but that may arrive twice.
 * - "limiter": this limiter, at random.
 */
type IdSource = "caller" | "client" | "limiter";

/** One call of `reserve`, with valid requests and a valid id. */
export interface Attempt {
  readonly list: PartList;
  /** The parts to take: none if an override blocks one of the keys. */
  readonly parts: CallPart[];
  readonly id: string;
  readonly idSource: IdSource;
  readonly options: ReserveOptions | undefined;
  /** Set for a job of schedule(), which asks again after a denial. */
  readonly waiter: WaiterHint | undefined;
}

interface HoldTerms extends ReservationTerms {
  readonly takesPermits: boolean;
}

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
  return { list, parts, id, idSource, options, waiter: hints?.waiter };
}

function findIdSource(options?: ReserveOptions, hints?: ReserveHints): IdSource {
  if (options?.id !== undefined) return "caller";
  return hints?.newId === undefined ? "limiter" : "client";
}

/** @throws TidegateError INVALID_REQUEST for an invalid `ttl`. */
export function readTerms({ id, parts, options }: Attempt): HoldTerms {
  const permitTtlUs = findPermitTtlUs(parts);
  const ttlUs = readDurationUs("ttl", options?.ttl, Math.max(DEFAULT_TTL_MS, permitTtlUs / 1_000));

  // The store records the units under the id, for the settlement. A permit is its own record.
  const needsRecord = !parts.every(({ policy }) => hasOnlyPermits(policy));
  return { id, recordTtlUs: needsRecord ? ttlUs : undefined, takesPermits: permitTtlUs > 0 };
}

/** Takes the units and the permits from the stores. */
export function hold(attempt: Attempt, terms: HoldTerms): Awaitable<Outcome[]> {
  const { list, parts, id, idSource, waiter } = attempt;
  const { recordTtlUs: ttlUs, takesPermits } = terms;

  // Only a caller's id can belong to an earlier call. But a client's call may arrive twice, so its permit may exist.
  const isFirstUse = idSource !== "caller";
  const isPermitNew = idSource === "limiter";

  return take(parts, {
    record: ttlUs === undefined ? undefined : { id, ttlUs, fresh: isFirstUse, holds: true },
    permit: takesPermits ? id : undefined,
    freshPermit: isPermitNew,
    isOnce: isFirstUse,
    waiter: waiter && prepareWaiterTake(list, waiter),
  });
}

/** Reports the decision to the telemetry, and returns the reservation. */
export function conclude({ list, waiter }: Attempt, terms: ReservationTerms, outcomes: Outcome[]) {
  if (waiter) return answerWaiter(list, waiter, terms, outcomes);
  return buildReservation(list, reportDecision(list), terms, outcomes);
}

/** Turns off `blockFor` in these parts, for a caller who is going to ask again. Its denial must not block the key. */
export function deferBlocks(parts: readonly CallPart[]): void {
  for (const part of parts) part.policy = withoutBlockFor(part.policy);
}

/** Returns a policy whose denials start no block. A running block still holds. */
const withoutBlockFor = memoize((policy: Policy) => {
  if (policy.blockUs === 0) return policy;
  return { ...policy, blockUs: 0, identity: `${policy.identity} waits` };
});

/** Parses a duration among the options of a call, such as "30s". */
export function readDurationUs(field: string, duration: unknown, defaultMs: number): number {
  rejectBareNumber(field, duration);

  try {
    return recordUs(field, duration, defaultMs);
  } catch {
    throw requestError(field, 'a duration such as "30s", of at most 1d', duration);
  }
}
