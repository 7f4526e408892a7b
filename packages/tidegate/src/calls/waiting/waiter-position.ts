// Chooses the pauses of a job that competes with other processes or wait queues for a key.
//
// The store records the position of the key's oldest waiter, and briefly denies younger ones. Nothing wakes another
// process, so the waiter polls. With each call it states how long it expects to pause, and the store keeps its position
// for that long. So a waiter that dies holds up the others for about one pause. See docs/design/waiting.md.

import type { Decision } from "../../decisions/decision.ts";
import { HEAD_START_MS, LATE_MS, MAX_KEEP_MS, type WaiterHint } from "../../policy/hints.ts";
import type { KeptPositions } from "./kept-positions.ts";
import type { Waiter } from "./wait-queue.ts";

/** The pauses for units that may come back at any time, as permits do. */
const MIN_POLL_MS = 3;
const FIRST_POLL_MS = 20;
const MAX_POLL_MS = 1_000;

/** If a large request dies, smaller ones that would fit keep yielding to it. So its pauses are short. */
const MAX_LARGE_PAUSE_MS = 1_000;

/** The store keeps a position for LATE_MS longer than stated. A pause may use most of that. */
const GRACE_MS = 0.8 * LATE_MS;

export class WaiterPosition {
  readonly #waiter: Waiter;
  readonly #maxPauseMs: number;
  /** How long the waiter expects to pause if its next call is denied. */
  #expectedPauseMs = MIN_POLL_MS;

  constructor(waiter: Waiter) {
    this.#waiter = waiter;
    const isLarge = waiter.requests.length > 1 || (waiter.requests[0]!.cost ?? 1) !== 1;
    this.#maxPauseMs = isLarge ? MAX_LARGE_PAUSE_MS : MAX_KEEP_MS;
  }

  /**
   * Returns for each request how long the store should keep the waiter's position at its key.
   * @param leftMs the rest of the job's `maxWait`.
   * @param kept the positions of a list in the queues that it has left.
   */
  keepMs({ deniedMs }: WaiterHint, leftMs: number, kept: KeptPositions | undefined): number[] {
    const { names, queue } = this.#waiter;

    // Before its first denial, it is unknown which key a list has to wait for.
    const isKeyKnown = deniedMs !== undefined || names.length === 1;
    const ms = isKeyKnown ? Math.max(Math.min(this.#expectedPauseMs, leftMs), 0) : 0;

    return names.map((name) =>
      name === queue?.name ? ms : Math.min(ms, kept?.waitedAsHeadMs(name) ?? 0),
    );
  }

  /** Plans the pause after a denial for lack of units, and returns its milliseconds. */
  planPauseForUnits({ onlyHeld, retryAfterMs }: Decision, { deniedMs = 0 }: WaiterHint): number {
    // Reservations hold the units, and may give them back at any time. But most give none back, and units that lie
    // idle for a moment are not lost. So the pause grows with the wait.
    if (onlyHeld) return this.#planPoll(FIRST_POLL_MS + deniedMs / 4, retryAfterMs!);

    // The wait is exact. If it is longer than we stated, ask again before the position expires, and state the rest.
    const pauseMs = Math.min(retryAfterMs!, this.#maxPauseMs, this.#expectedPauseMs + GRACE_MS);
    const restMs = Math.max(retryAfterMs! - pauseMs, MIN_POLL_MS);
    this.#expectedPauseMs = Math.min(restMs, this.#maxPauseMs);
    return pauseMs;
  }

  /**
   * Plans the pause after a denial by a concurrency limit, and returns its milliseconds.
   * @param runningJobs how many jobs of the same queue in this limiter hold permits.
   */
  planPauseForPermit(
    { retryAfterMs, limit }: Decision,
    { waitedMs, deniedMs = 0 }: WaiterHint,
    runningJobs: number,
  ): number {
    // If this limiter holds all permits, each release wakes the waiter. So it need not poll often.
    if (runningJobs >= limit) return this.#planPoll(deniedMs + FIRST_POLL_MS, retryAfterMs!);

    // Others yield to the waiter once it has waited for HEAD_START_MS, and a pause should end by then. From then on, a
    // free permit is idle until the waiter asks. So the pause grows slowly: 10 ms after 0.4 s, 100 ms after 40 s.
    const yieldedMs = Math.min(deniedMs, waitedMs - HEAD_START_MS);
    const pauseMs = yieldedMs < 0 ? Math.min(-yieldedMs, FIRST_POLL_MS) : Math.sqrt(yieldedMs) / 2;
    return this.#planPoll(Math.max(pauseMs, MIN_POLL_MS), retryAfterMs!);
  }

  #planPoll(pauseMs: number, retryAfterMs: number): number {
    this.#expectedPauseMs = Math.min(pauseMs, retryAfterMs, MAX_POLL_MS);
    return this.#expectedPauseMs;
  }
}
