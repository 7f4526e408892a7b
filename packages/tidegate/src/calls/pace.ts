// Decides when the first of a line asks the limiter again, and for how long the store keeps its place meanwhile.

import type { Decision } from "../decision.ts";
import { HEAD_START_MS, LATE_MS, MAX_KEEP_MS, type WaiterHint } from "../policy/request.ts";

/** The pauses for units that may come back at any time, as permits do. */
const LEAST_POLL_MS = 5;
const FIRST_POLL_MS = 20;
/** If a large request dies, smaller ones yield to it for one pause at most. */
const LARGE_PAUSE_MS = 1_000;

export class Pace {
  /** How long the waiter expects to pause if it is denied now. */
  keepMs = LEAST_POLL_MS;
  /** Also bounded because a reset or a raised limit may end the wait early. */
  readonly #mostMs: number;

  /** @param isLarge whether the request is a list, or has another cost than 1. */
  constructor(isLarge: boolean) {
    this.#mostMs = isLarge ? LARGE_PAUSE_MS : MAX_KEEP_MS;
  }

  /** Returns the pause for a wait that is exact. If it is longer than expected, the place must be renewed early. */
  sleep({ retryAfterMs }: Decision): number {
    const pauseMs = Math.min(retryAfterMs!, this.#mostMs, this.keepMs + 0.8 * LATE_MS);
    this.keepMs = Math.min(Math.max(retryAfterMs! - pauseMs, LEAST_POLL_MS), this.#mostMs);
    return pauseMs;
  }

  /**
   * Returns the pause for a wait that is only a hint. Once others yield to the waiter, a free permit is idle until it
   * asks. So the pause then grows slowly: 10 ms after 0.4 s, 100 ms after 40 s.
   * @param isWoken whether this limiter holds all permits, so that each release ends the pause.
   */
  poll(
    { retryAfterMs }: Decision,
    { waitedMs, deniedMs = 0 }: WaiterHint,
    isWoken: boolean,
  ): number {
    const aheadMs = Math.min(deniedMs, waitedMs - HEAD_START_MS);
    let pauseMs = aheadMs < 0 ? FIRST_POLL_MS : Math.max(Math.sqrt(aheadMs) / 2, LEAST_POLL_MS);
    if (isWoken) pauseMs = deniedMs + FIRST_POLL_MS;
    this.keepMs = Math.min(pauseMs, retryAfterMs!, LARGE_PAUSE_MS);
    return this.keepMs;
  }
}
