// Builds the result of `reserve` from its decision. A reservation states how long it can be settled (`ttlMs`), and when
// its first permit of a concurrency limit expires (`permitTtlMs`). holdings.ts shows their combinations.
//
// A part is one counter that the call touches: that of a policy, a unit and a key.

import { isPermits } from "../../algorithms/dispatch.ts";
import { type Decision, isCounted } from "../../decisions/decision.ts";
import { NOTHING_HELD } from "../../decisions/holdings.ts";
import type { CheckRequest, Reservation } from "../../limiter.ts";
import type { CallPart, Outcome } from "../../ports/store.ts";
import type { PartList } from "../requests/parts.ts";

export interface ReservationTerms {
  readonly id: string;
  /** How long the store keeps the record of the units. Undefined if there are only permits, which need no record. */
  readonly recordTtlUs: number | undefined;
}

/** @param outcomes the answers of the stores. */
export function buildReservation(
  list: PartList,
  decision: Decision,
  { id, recordTtlUs }: ReservationTerms,
  outcomes: readonly Outcome[],
): Reservation {
  const holding = decision.allowed ? list.parts.filter((part) => wasCharged(part.decision)) : [];
  if (holding.length === 0) return buildEmptyReservation(list, decision, id);

  const permitTtlMs = findPermitLeftMs(holding, outcomes);
  const ttlMs = recordTtlUs === undefined ? permitTtlMs : recordTtlUs / 1_000;
  return { ...decision, id, requests: copyRequests(list), ttlMs, permitTtlMs };
}

/** Returns the time until the first permit of these parts expires; 0 if they hold none. */
function findPermitLeftMs(holding: readonly CallPart[], outcomes: readonly Outcome[]): number {
  // A retry under the same id finds its permit held already, with only the rest of its ttl.
  let leftUs = findPermitTtlUs(holding);
  for (const { held } of outcomes) {
    leftUs = Math.min(leftUs, held?.leftUs ?? leftUs);
  }

  // Round down, but not to 0, which would mean that no permit is held.
  return leftUs === 0 ? 0 : Math.max(Math.floor(leftUs / 1_000), 1);
}

/** Returns a reservation that holds nothing, as after a denial. */
export function buildEmptyReservation(list: PartList, decision: Decision, id: string): Reservation {
  return { ...decision, id, requests: copyRequests(list), ...NOTHING_HELD };
}

/** The caller may reuse its request objects before it settles, so a reservation has its own. */
export function copyRequests({ requests }: PartList): CheckRequest[] {
  return requests.map(({ request }) => ({ ...request }));
}

/** Whether an allowed decision has taken its cost. One that only an outage or shadow mode allowed has taken nothing. */
export function wasCharged(decision: Decision | undefined): boolean {
  return decision !== undefined && isCounted(decision) && !decision.shadow;
}

/** Returns the shortest ttl of the permits that these parts take; 0 if they take none. */
export function findPermitTtlUs(parts: readonly CallPart[]): number {
  let shortestUs = Number.POSITIVE_INFINITY;
  for (const { policy, cost } of parts) {
    if (!policy.hasPermits || cost === 0) continue;

    for (const limit of policy.limits) {
      if (isPermits(limit)) shortestUs = Math.min(shortestUs, limit.windowUs);
    }
  }
  return Number.isFinite(shortestUs) ? shortestUs : 0;
}
