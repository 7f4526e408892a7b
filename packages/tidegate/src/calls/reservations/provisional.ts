// Reserves for a caller who asks again shortly if only the permits of concurrency limits are lacking (permit-wait.ts).
// Such a denial is "provisional": it is not reported to the telemetry, and starts no block under `blockFor`.
//
// A store starts a block in the same step in which it denies. So we first ask it without `blockFor`. If another limit
// denies the request, that is final, and we ask again to start the block.

import type { Reservation } from "../../limiter.ts";
import type { ReserveHints } from "../../policy/hints.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { denies } from "../../ports/parts.ts";
import type { CallPart } from "../../ports/store.ts";
import { buildListDecision, lacksPermit } from "../lists/list-decision.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { type Attempt, conclude, createAttempt, deferBlocks, hold, readTerms } from "./attempt.ts";
import { buildEmptyReservation, copyRequests } from "./build-reservation.ts";

export function reserveProvisionally(
  attempt: Attempt,
  hints: ReserveHints,
): Awaitable<Reservation> {
  const { list, parts, id } = attempt;
  const mayBlock = parts.some(({ policy }) => policy.blockUs > 0);
  if (mayBlock) deferBlocks(parts);

  const terms = readTerms(attempt);
  return andThen(hold(attempt, terms), (outcomes) => {
    if (lacksOnlyPermits(parts)) {
      return { ...buildEmptyReservation(list, buildListDecision(list), id), provisional: true };
    }
    if (mayBlock && parts.some(denies)) {
      // If this returns a promise, the promise of the whole call adopts it.
      return decideAgain(attempt, hints) as Reservation;
    }
    return conclude(attempt, terms, outcomes);
  });
}

/** Repeats a denied attempt with `blockFor` in force. */
function decideAgain(first: Attempt, hints: ReserveHints): Awaitable<Reservation> {
  const second = createAttempt(recreateParts(first.list, hints), first.options);
  const terms = readTerms(second);
  return andThen(hold(second, terms), (outcomes) => conclude(second, terms, outcomes));
}

function lacksOnlyPermits(parts: readonly CallPart[]): boolean {
  const denied = parts.filter(denies);
  return denied.length > 0 && denied.every(({ policy, decision }) => lacksPermit(policy, decision));
}

function recreateParts(list: PartList, hints: ReserveHints): PartList {
  const requests = copyRequests(list);
  return createParts(list.context, list.isList ? requests : requests[0]!, hints);
}
