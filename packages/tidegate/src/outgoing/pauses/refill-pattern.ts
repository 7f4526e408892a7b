// Finds out whether a quota of another API refills at its reset, or gradually. The headers look the same for both.

import type { StatedQuota } from "./quota-headers.ts";

/** Two responses may state the same reset this far apart, because the reset and Date are in whole seconds. */
export const ROUNDING_MS = 2_000;
export const SHORTEST_PAUSE_MS = 1_000;
const MAX_MISSES = 2;

/**
 * A reset counts as the end of a window only while it behaves like one. The quota refills gradually if its reset moves
 * before it is reached, as that of a bucket does, or if the units are not back after it, as in a sliding window.
 */
export class Refill {
  #resetAt: number | undefined;
  #remaining = 0;
  #limit = 0;
  /** The longest time to a reset so far. */
  #windowMs = 0;
  /** Undefined if the last reset has shown neither. */
  #isGradual: boolean | undefined;
  /** Resets since a gradual quota last had a unit back early. If the reset means the next unit, none ever does. */
  #misses = 0;

  /** Records the quota in the response to a call that was not denied. */
  record({ remaining, resetAfterMs, limit }: StatedQuota, sentAt: number, now: number): void {
    this.#resetAt ??= now + resetAfterMs;
    this.#limit = Math.max(this.#limit, limit || remaining + 1);
    this.#windowMs = Math.max(this.#windowMs, resetAfterMs);
    const isBeforeReset = now < this.#resetAt - ROUNDING_MS;
    if (isBeforeReset && remaining >= this.#remaining) this.#misses = 0;
    // After an idle or lightly used window, every kind of quota has room.
    const wasUsed = this.#remaining < this.#limit / 2 && now < this.#resetAt + this.#windowMs / 2;
    this.#remaining = remaining;
    if (sentAt + resetAfterMs < this.#resetAt + ROUNDING_MS) return;
    this.#resetAt = now + resetAfterMs;
    this.#misses = this.#isGradual && !isBeforeReset ? this.#misses + 1 : 0;
    // Late in a new window, other callers may have taken the units that came back.
    const isStillUsed =
      remaining + 1 <= this.#limit / 2 && (this.#isGradual || resetAfterMs > this.#windowMs / 2);
    if (isBeforeReset || isStillUsed) this.#isGradual = true;
    else this.#isGradual = wasUsed ? false : undefined;
  }

  /** Returns the milliseconds until the missing units are back. */
  waitMs({ resetAfterMs, limit }: StatedQuota, missing: number): number {
    if (this.#isGradual === false || this.#misses >= MAX_MISSES) return resetAfterMs;
    const unitMs = this.#windowMs / this.#limit;
    // In a full sliding window, the first unit comes a moment after the reset.
    const longestMs = resetAfterMs + (limit ? Math.min(unitMs, SHORTEST_PAUSE_MS) : 0);
    // One more unit makes up for an uneven refill.
    const refillMs = Math.max((missing + 1) * unitMs, SHORTEST_PAUSE_MS);
    return this.#isGradual ? Math.min(refillMs, longestMs) : longestMs;
  }
}
