// The answers of `reserve` to a job that waits in schedule(). Besides the reservation, they have the numbers from which
// the job's wait queue plans its next calls.
//
// A part is one counter that the call touches: that of a policy, a unit and a key.

import { findDeniedIndex } from "../../../decisions/combine.ts";
import { type Decision, isCounted } from "../../../decisions/decision.ts";
import type { Reservation } from "../../../limiter.ts";
import type { WaiterHint } from "../../../policy/hints.ts";
import { denies } from "../../../ports/parts.ts";
import type { Random } from "../../../ports/random.ts";
import type { CallPart, Outcome } from "../../../ports/store.ts";
import { reportDecision } from "../../lists/report-decision.ts";
import { peekParts } from "../../lists/take.ts";
import type { PartList } from "../../requests/parts.ts";
import {
  buildEmptyReservation,
  buildReservation,
  type ReservationTerms,
} from "../build-reservation.ts";
import { findDenyingStep, type Step } from "./denying-step.ts";
import { measureRoom, type Room } from "./room.ts";

// A job that had to yield to an older one backs off. Three numbers bound that pause:

/** At most a sixth of its wait so far, so that younger jobs rarely pass it. */
const MIN_RATIO_OF_WAIT_TO_BACKOFF = 6;
/** At most 20 times the denial's time to retry, so that it does not slow down a fast limit. */
const MAX_BACKOFF_IN_RETRIES = 20;
const MAX_BACKOFF_MS = 1_000;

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
  const decision = reportDecision(withoutDelays(list), waiter);
  if (!decision.allowed) return answerDenial(list, waiter, decision, terms.id);

  // A waiter has no id if nobody shares its counts. Those are then in memory, where asking together saves no time.
  const reservation = buildReservation(list, decision, terms, outcomes);
  const sharesCounts = Boolean(waiter.id);
  if (!sharesCounts) return reservation;
  return { ...reservation, room: list.requests.map(({ parts }) => measureRoom(parts)) };
}

/** Reports the denial of a job that gave up behind others. It only peeks, because a take could overtake them. */
export async function answerGivenUp(
  list: PartList,
  waiter: WaiterHint,
  id: string,
): Promise<Reservation> {
  // The name of the limit for which the job has waited, and the time until its turn would have come.
  const { deniedBy = "", turnMs = 0 } = waiter;
  await peekParts(list.parts);

  // The limit may have been removed since. Any part can then carry the denial.
  const part =
    list.parts.find(({ policy }) => policy.limitNames.includes(deniedBy)) ?? list.parts[0];
  if (part?.decision && isCounted(part.decision)) {
    part.decision = toDenial(part.decision, deniedBy, turnMs);
  }
  return buildEmptyReservation(list, reportDecision(list, waiter), id);
}

function answerDenial(
  list: PartList,
  waiter: WaiterHint,
  denial: Decision,
  id: string,
): WaiterAnswer {
  const { parts } = list.requests[findDeniedIndex(denial)]!;
  const answer = { ...buildEmptyReservation(list, denial, id), ...findDenyingStep(parts, denial) };

  // A job backs off only if every key that denied it has an older waiter. Where it is the oldest itself, it must ask
  // again in time, or the store forgets that.
  const denied = list.parts.filter(denies);
  const isBehindEverywhere = denied.length > 0 && denied.every(hasOlderWaiter);
  if (!isBehindEverywhere) return answer;
  return { ...answer, restMs: drawBackoffMs(waiter, denial, list.context.random) };
}

/** A store marks such a denial with `isBehind`, which is not among the public fields of a decision. */
function hasOlderWaiter({ decision }: CallPart): boolean {
  return decision !== undefined && "isBehind" in decision;
}

/**
 * Returns the minimum pause of a job that had to yield. For example, after a wait of 3 s and a denial for 50 ms, it is
 * 250 to 500 ms. It is random, because jobs that pause in step would leave permits idle.
 */
function drawBackoffMs({ waitedMs }: WaiterHint, denial: Decision, random: Random): number {
  const maxMs = Math.min(
    Math.max(waitedMs, 0) / MIN_RATIO_OF_WAIT_TO_BACKOFF,
    MAX_BACKOFF_IN_RETRIES * (denial.retryAfterMs ?? 0),
    MAX_BACKOFF_MS,
  );
  return Math.floor((maxMs * (1 + random.next())) / 2);
}

/**
 * A leaky bucket allows a waiter only when its slot is nearly due. If the job slept for the rest, its timeout could end
 * meanwhile, and waste the slot. So we drop the delay from its decisions.
 */
function withoutDelays(list: PartList): PartList {
  let replaced: Map<CallPart, Decision> | undefined;
  for (const part of list.parts) {
    if (!part.decision?.delayMs) continue;
    replaced ??= new Map();
    replaced.set(part, { ...part.decision, delayMs: 0 });
  }
  return replaced === undefined ? list : list.withDecisions(replaced);
}

/** Turns a peek into a denial, with the numbers of the limit for which the job has waited. */
function toDenial({ limits, ...peeked }: Decision, limitName: string, turnMs: number): Decision {
  const awaited = limits?.find(({ name }) => name === limitName);
  const retryAfterMs = Math.min(Math.max(Math.ceil(turnMs), 1), Number.MAX_SAFE_INTEGER);
  const denial = { ...peeked, allowed: false, delayMs: 0, retryAfterMs };
  if (awaited === undefined) return denial;

  const { name, ...numbers } = awaited;
  return { ...denial, ...numbers, limitName: name };
}
