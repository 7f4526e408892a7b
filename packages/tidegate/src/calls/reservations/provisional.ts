// Reserves for a caller who asks again shortly if only the permits of concurrency limits are lacking (permit-wait.ts).
// Such a denial is "provisional": it is not reported to the telemetry, and starts no block under `blockFor`.
//
// A store starts a block in the same step in which it denies. So we first ask it without `blockFor`. If another limit
// denies the request, that is final, and we ask again to start the block.
//
//   the first answer                 what follows
//   allowed                          it is reported and returned
//   denied only for lack of permits  it is returned as provisional
//   denied by another limit          it is reported and returned; under `blockFor`, the attempt is repeated instead

import { holdsNothing } from "../../decisions/holdings.ts";
import type { Reservation } from "../../limiter.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import { denies } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import type { CallContext } from "../call-context.ts";
import { buildListDecision, lacksPermit } from "../lists/list-decision.ts";
import { reportDecision } from "../lists/report-decision.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import {
  type Attempt,
  type Conclude,
  createAttempt,
  deferBlocks,
  reportAndBuild,
  runAttempt,
} from "./attempt.ts";
import { buildEmptyReservation, buildReservation, copyRequests } from "./build-reservation.ts";
import { settle } from "./settlements.ts";

export function reserveProvisionally(attempt: Attempt): Awaitable<Reservation> {
  const mayBlock = attempt.parts.some(({ policy }) => policy.blockUs > 0);
  if (!mayBlock) return runAttempt(attempt, concludeProvisionally);

  deferBlocks(attempt);
  return runAttempt(attempt, concludeOrStartBlock);
}

/** Handles the first answer if no block has to be started. */
const concludeProvisionally: Conclude = (attempt, terms, outcomes) => {
  const { list, parts, id } = attempt;
  if (!lacksOnlyPermits(parts)) return reportAndBuild(attempt, terms, outcomes);
  return { ...buildEmptyReservation(list, buildListDecision(list), id), provisional: true };
};

/** Handles the first answer of an attempt whose `blockFor` was turned off. */
const concludeOrStartBlock: Conclude = (attempt, terms, outcomes) => {
  const { parts } = attempt;
  const isFinalDenial = parts.some(denies) && !lacksOnlyPermits(parts);
  if (!isFinalDenial) return concludeProvisionally(attempt, terms, outcomes);

  // If this returns a promise, the promise of the whole call adopts it.
  return repeatWithBlockFor(attempt) as Reservation;
};

/** Repeats a denied attempt with `blockFor` in force. It needs a new id, or the store would only replay the denial. */
function repeatWithBlockFor(first: Attempt): Awaitable<Reservation> {
  const list = recreateParts(first);
  const second = createAttempt(list, { ttl: first.options?.ttl });

  // If we have generated the first id, nobody knows it, and the second attempt simply replaces the first.
  if (first.idSource === "limiter") return runAttempt(second, reportAndBuild);
  return runAttempt(second, concludeAsDenialOf(first));
}

/**
 * Handles the second answer if the caller has chosen the first id. It could never end a reservation under our new id
 * if the answer were lost. So the result is always a denial under its own id.
 */
function concludeAsDenialOf(first: Attempt): Conclude {
  return ({ list }, terms, outcomes) => {
    const decision = buildListDecision(list);
    if (!decision.allowed) return buildEmptyReservation(list, reportDecision(list), first.id);

    // The limit has got room meanwhile. We give the units back, and the first denial stands.
    release(list.context, buildReservation(list, decision, terms, outcomes));
    return buildEmptyReservation(first.list, reportDecision(first.list), first.id);
  };
}

/** Nobody awaits the release, so its errors are dropped. The reservation then expires by itself. */
function release(context: CallContext, reservation: Reservation): void {
  if (holdsNothing(reservation)) return;

  const settled = context.calls.run("settle", undefined, () => settle(context, reservation, 0));
  settled.catch(() => undefined);
}

function lacksOnlyPermits(parts: readonly CallPart[]): boolean {
  const denied = parts.filter(denies);
  return denied.length > 0 && denied.every(({ policy, decision }) => lacksPermit(policy, decision));
}

/** Returns new parts for the same requests, without decisions and with `blockFor` in force. */
function recreateParts({ list, hints }: Attempt): PartList {
  const requests = copyRequests(list);
  return createParts(list.context, list.isList ? requests : requests[0]!, hints);
}
