// Limiter.reserve(), for work whose cost is known only afterwards. It takes an estimate of the units, and the permits
// of concurrency limits, and holds both until the reservation is settled (settlements.ts).
//
// Two of our own callers ask again after a denial, and say so in a hint:
//
//   waiter         a job of schedule(), which waits for its turn after any denial
//   awaitsPermit   a middleware, which asks again shortly if only permits are lacking
//
// A part is one counter that the call touches: that of a policy, a unit and a key.

import { holdsNothing } from "../../decisions/holdings.ts";
import type { Limiter, Requests, Reservation, ReserveOptions } from "../../limiter.ts";
import type { ReserveHints } from "../../policy/hints.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import { untilAborted } from "../abort.ts";
import type { CallContext } from "../call-context.ts";
import { createParts, type PartList } from "../requests/parts.ts";
import { rejectCostWithoutUnit } from "../requests/uncounted-requests.ts";
import { createAttempt, deferBlocks, reportAndBuild, runAttempt } from "./attempt.ts";
import { reserveProvisionally } from "./provisional.ts";
import { extend, settle } from "./settlements.ts";
import { answerGivenUp, type WaiterAnswer } from "./waiters/waiter-answer.ts";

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
        // A caller who has chosen the id can still settle after an abort.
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
  rejectCostWithoutUnit(list);

  const attempt = createAttempt(list, options, hints);
  const waiter = hints?.waiter;

  // A job that has given up behind others takes nothing. It calls only to have its denial reported.
  if (waiter?.deniedBy !== undefined) {
    deferBlocks(attempt);
    return answerGivenUp(list, waiter, attempt.id);
  }
  if (hints?.awaitsPermit && attempt.parts.some(({ policy }) => policy.hasPermits)) {
    return reserveProvisionally(attempt);
  }

  // Under `blockFor`, a denial blocks the key. That must not happen to a job that only waits for its turn.
  if (waiter) deferBlocks(attempt);
  return runAttempt(attempt, reportAndBuild);
}

/** After an abort, the caller never receives the id that we have generated. So only we can end the reservation. */
function releaseIfAborted(
  calls: Reservations,
  answer: Promise<Reservation>,
  signal: AbortSignal,
): Promise<Reservation> {
  const release = (reservation: Reservation) =>
    holdsNothing(reservation) ? undefined : calls.settle(reservation, 0);

  // Nobody awaits the release, so its errors are dropped. The reservation then expires by itself.
  untilAborted(answer, signal).catch(() => answer.then(release).catch(() => undefined));
  return answer;
}
