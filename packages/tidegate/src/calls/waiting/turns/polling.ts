// Chooses the pauses of a waiting job that competes with other processes or wait queues for a key.
//
// Nothing wakes a job when another process frees units, so it must poll. For fairness, the store records the key's
// oldest waiter, and briefly denies younger ones. With each call, a job states how long it will pause if it is denied,
// and the store keeps that record, its "position", only for so long. A job that dies thus holds up the others for
// about one pause. See docs/design/calls.md.
//
//   the job waits for               its pause
//   units, with an exact wait       that wait, split so that its position does not expire
//   units that reservations hold    grows by a quarter of the wait
//   a permit of this limiter        doubles
//   a permit of another process     grows with the square root of the wait

import type { Decision } from "../../../decisions/decision.ts";
import type { CheckRequest } from "../../../limiter.ts";
import { HEAD_START_MS, LATE_MS, MAX_KEEP_MS, type WaiterHint } from "../../../policy/hints.ts";

export interface Poll {
  /** The pause before the next call. */
  readonly pauseMs: number;
  /** The pause that we expect if that call is denied too. The call states it to the store. */
  readonly nextPauseMs: number;
}

const MIN_PAUSE_MS = 3;
/** The longest pause for units that may come back at any time, as permits do. */
const MAX_INTERVAL_MS = 1_000;
/** The pause at the start of such a wait, while a quick answer is not urgent yet. */
const RELAXED_PAUSE_MS = 20;

/** If a large job dies, smaller ones that would fit yield to it until its position expires. So its pauses are short. */
const MAX_PAUSE_OF_LARGE_JOB_MS = 1_000;
/** The store keeps a position for LATE_MS longer than stated. A pause may use most of that. */
const GRACE_MS = 0.8 * LATE_MS;

/** A job makes its first call at once, and cannot know yet how long it will have to pause. */
export const FIRST_POLL: Poll = { pauseMs: 0, nextPauseMs: MIN_PAUSE_MS };

/**
 * Plans the poll after a denial with an exact wait, as by a window or a bucket.
 *
 * The job must ask again before its position expires. For example, it has stated 3 ms and is denied for 5 s. It then
 * pauses for only 203 ms, and states the other 4,797 ms in its next call.
 * @param last the plan of the call that was denied.
 */
export function pollForUnits(
  denial: Decision,
  last: Poll,
  requests: readonly CheckRequest[],
): Poll {
  const waitMs = denial.retryAfterMs!;
  const maxMs = isLarge(requests) ? MAX_PAUSE_OF_LARGE_JOB_MS : MAX_KEEP_MS;
  const positionLastsMs = last.nextPauseMs + GRACE_MS;

  const pauseMs = Math.min(waitMs, positionLastsMs, maxMs);
  const remainderMs = Math.max(waitMs - pauseMs, MIN_PAUSE_MS);
  return { pauseMs, nextPauseMs: Math.min(remainderMs, maxMs) };
}

/**
 * Plans the poll for units that reservations hold, and may give back at any time. Most give none back, and units that
 * lie idle for a moment are not lost. So the pause grows by a quarter of the wait: 120 ms after 0.4 s, 1 s after 4 s.
 */
export function pollForHeldUnits(denial: Decision, { deniedMs = 0 }: WaiterHint): Poll {
  return pollEvery(RELAXED_PAUSE_MS + deniedMs / 4, denial);
}

/**
 * Plans the poll for a permit, if this limiter holds them all. Each release then wakes the job, so it rarely needs to
 * poll. It pauses for as long as it has been denied, which doubles the pause each time.
 */
export function pollForOwnPermit(denial: Decision, { deniedMs = 0 }: WaiterHint): Poll {
  return pollEvery(RELAXED_PAUSE_MS + deniedMs, denial);
}

/** Plans the poll for a permit that another process may release. */
export function pollForPermit(denial: Decision, { waitedMs, deniedMs = 0 }: WaiterHint): Poll {
  // The job has priority, and others yield to it, once it has been denied and has waited for HEAD_START_MS.
  const sincePriorityMs = Math.min(deniedMs, waitedMs - HEAD_START_MS);

  const hasPriority = sincePriorityMs >= 0;
  if (!hasPriority) {
    // The pause should end by the time that its priority begins.
    const untilPriorityMs = Math.max(-sincePriorityMs, MIN_PAUSE_MS);
    return pollEvery(Math.min(untilPriorityMs, RELAXED_PAUSE_MS), denial);
  }

  // A free permit is now idle until the job asks. So the pause grows slowly: 10 ms after 0.4 s, 100 ms after 40 s.
  return pollEvery(Math.max(Math.sqrt(sincePriorityMs) / 2, MIN_PAUSE_MS), denial);
}

function pollEvery(intervalMs: number, { retryAfterMs }: Decision): Poll {
  const pauseMs = Math.min(intervalMs, retryAfterMs!, MAX_INTERVAL_MS);
  return { pauseMs, nextPauseMs: pauseMs };
}

/** Whether a job has several requests, or a cost other than 1. */
function isLarge(requests: readonly CheckRequest[]): boolean {
  return requests.length > 1 || (requests[0]!.cost ?? 1) !== 1;
}
