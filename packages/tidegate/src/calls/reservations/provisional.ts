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
import type { CallContext } from "../call-context.ts";
import { buildListDecision, lacksPermit, reportDecision } from "../lists/list-decision.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { type Attempt, conclude, createAttempt, deferBlocks, hold, readTerms } from "./attempt.ts";
import { buildEmptyReservation, buildReservation, copyRequests } from "./build-reservation.ts";
import { holdsNothing } from "./holdings.ts";
import { settle } from "./settlements.ts";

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
      return decideWithBlockFor(attempt, hints) as Reservation;
    }
    return conclude(attempt, terms, outcomes);
  });
}

/** Repeats a denied attempt with `blockFor` in force. It needs a new id, or the store would only replay the denial. */
function decideWithBlockFor(first: Attempt, hints: ReserveHints): Awaitable<Reservation> {
  const list = recreateParts(first.list, hints);
  const second = createAttempt(list, { ttl: first.options?.ttl });
  const terms = readTerms(second);

  return andThen(hold(second, terms), (outcomes) => {
    // If we have generated the first id, nobody knows it, and the second attempt simply replaces the first.
    if (first.idSource === "limiter") return conclude(second, terms, outcomes);

    const decision = buildListDecision(list);
    if (!decision.allowed) return buildEmptyReservation(list, reportDecision(list), first.id);

    // The limit has got room meanwhile. But if our answer is lost, the caller knows only its own id, and could never
    // end this reservation. So we give it back, and the first denial stands.
    release(list.context, buildReservation(list, decision, terms, outcomes));
    return buildEmptyReservation(first.list, reportDecision(first.list), first.id);
  });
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
function recreateParts(list: PartList, hints: ReserveHints): PartList {
  const requests = copyRequests(list);
  return createParts(list.context, list.isList ? requests : requests[0]!, hints);
}
