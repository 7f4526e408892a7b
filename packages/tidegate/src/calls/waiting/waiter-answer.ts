// The answers of `reserve` to a job that waits in schedule(). Besides the reservation, they have the numbers from which
// the job's wait queue plans its next calls.
//
// A part is one counter that the call touches: that of a policy, a unit and a key.

import { findDeniedIndex } from "../../decisions/combine.ts";
import { type Decision, isCounted } from "../../decisions/decision.ts";
import type { Reservation } from "../../limiter.ts";
import type { WaiterHint } from "../../policy/hints.ts";
import { denies } from "../../ports/parts.ts";
import type { CallPart, Outcome } from "../../ports/store.ts";
import { reportDecision } from "../lists/list-decision.ts";
import { peekParts } from "../lists/take.ts";
import type { PartList } from "../requests/parts.ts";
import {
  buildEmptyReservation,
  buildReservation,
  type ReservationTerms,
} from "../reservations/build-reservation.ts";
import { findDenyingStep, type Step } from "./forecast.ts";
import { drawRestMs } from "./queue-positions.ts";
import { measureRoom, type Room } from "./room.ts";

export interface WaiterAnswer extends Reservation, Step {
  /** Only if the job had to yield to an older one: the minimum pause before it asks again. */
  readonly restMs?: number;
  /** Only if the job is allowed: the room for further jobs, by request. */
  readonly room?: readonly Room[];
}

/** Reports the decision of a waiter whose take has ended with these outcomes, and returns its answer. */
export function answerWaiter(
  list: PartList,
  waiter: WaiterHint,
  terms: ReservationTerms,
  outcomes: readonly Outcome[],
): WaiterAnswer {
  const decision = reportDecision(list, waiter, withoutDelays(list.parts));
  if (!decision.allowed) return answerDenial(list, waiter, decision, terms.id);

  // A waiter without an id has the limiter to itself, which answers at once. Its queue gains nothing from the room.
  const reservation = buildReservation(list, decision, terms, outcomes);
  if (!waiter.id) return reservation;
  return { ...reservation, room: list.requests.map(({ parts }) => measureRoom(parts)) };
}

/** Reports the denial of a job that gave up behind others. It only peeks, because a take could overtake them. */
export async function answerGivenUp(
  list: PartList,
  waiter: WaiterHint,
  id: string,
): Promise<Reservation> {
  const { deniedBy = "", turnMs = 0 } = waiter;
  const decisions = new Map(await peekParts(list.parts));

  const part =
    list.parts.find(({ policy }) => policy.limitNames.includes(deniedBy)) ?? list.parts[0];
  const peeked = part && decisions.get(part);
  if (part && peeked && isCounted(peeked)) {
    decisions.set(part, toDenial(peeked, deniedBy, turnMs));
  }
  return buildEmptyReservation(list, reportDecision(list, waiter, decisions), id);
}

function answerDenial(
  list: PartList,
  waiter: WaiterHint,
  denial: Decision,
  id: string,
): WaiterAnswer {
  const { parts } = list.requests[findDeniedIndex(denial)]!;
  const answer = { ...buildEmptyReservation(list, denial, id), ...findDenyingStep(parts, denial) };

  // A job rests only if it is behind an older one at every key that denied it. Elsewhere it must renew its position.
  const denied = list.parts.filter(denies);
  const isBehindEverywhere = denied.length > 0 && denied.every(isBehind);
  if (!isBehindEverywhere) return answer;
  return { ...answer, restMs: drawRestMs(waiter, denial, list.context.random) };
}

function isBehind({ decision }: CallPart): boolean {
  return decision !== undefined && "isBehind" in decision;
}

/**
 * A leaky bucket allows a waiter only when its slot is nearly due. If the job slept for the rest, its timeout could end
 * meanwhile, and waste the slot. So this returns a decision without a delay for each part that has one.
 */
function withoutDelays(parts: readonly CallPart[]): Map<CallPart, Decision> | undefined {
  let replaced: Map<CallPart, Decision> | undefined;
  for (const part of parts) {
    if (!part.decision?.delayMs) continue;
    replaced ??= new Map();
    replaced.set(part, { ...part.decision, delayMs: 0 });
  }
  return replaced;
}

/** Turns a peek into a denial, with the numbers of the limit for which the job has waited. */
function toDenial({ limits, ...peeked }: Decision, limitName: string, turnMs: number): Decision {
  const awaited = limits?.find(({ name }) => name === limitName);
  const { name = peeked.limitName, ...numbers } = awaited ?? {};
  const retryAfterMs = Math.min(Math.max(Math.ceil(turnMs), 1), Number.MAX_SAFE_INTEGER);
  return { ...peeked, ...numbers, limitName: name, allowed: false, delayMs: 0, retryAfterMs };
}
