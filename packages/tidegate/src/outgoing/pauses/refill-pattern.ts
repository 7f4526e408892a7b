// Finds out how a quota of another API refills. "Remaining: 0, Reset: 60" may mean that all units return in 60 seconds,
// as in a fixed window. Or they return gradually until then, as in a bucket or a sliding window, and waiting for the
// reset would waste much of the quota. The headers look the same for both, so we observe how they change over time.

import type { StatedQuota } from "./stated-quota.ts";

/** Two responses may state the same reset this far apart, because the reset and Date are in whole seconds. */
export const ROUNDING_MS = 2_000;
export const SHORTEST_PAUSE_MS = 1_000;

/** After this many resets without an early unit, a quota that seemed gradual is waited for in full again. */
const MAX_RESETS_WITHOUT_EARLY_UNIT = 2;

/** The observations of one quota. All times are wall-clock milliseconds. */
export class RefillPattern {
  #pattern: "unknown" | "at-reset" | "gradual" = "unknown";
  /** The reset that we are watching. */
  #resetAt: number | undefined;
  #lastRemaining = 0;
  /** The largest limit so far. */
  #limit = 0;
  /** The longest time to a reset so far. */
  #windowMs = 0;
  /** If an API's reset means the time of its next unit, its quota looks gradual, but no unit ever returns early. */
  #resetsWithoutEarlyUnit = 0;

  /** Records the quota in the response to a call that was not denied. */
  record({ remaining, resetAfterMs, limit }: StatedQuota, sentAt: number, now: number): void {
    // Without a stated limit, assume that this call took the first unit.
    this.#limit = Math.max(this.#limit, limit || remaining + 1);
    this.#windowMs = Math.max(this.#windowMs, resetAfterMs);
    this.#resetAt ??= now + resetAfterMs;

    const watchedResetAt = this.#resetAt;
    const previousRemaining = this.#lastRemaining;
    this.#lastRemaining = remaining;

    // This call took a unit. If no fewer remain than before, one has returned.
    const isBeforeReset = now < watchedResetAt - ROUNDING_MS;
    if (isBeforeReset && remaining >= previousRemaining) this.#resetsWithoutEarlyUnit = 0;

    // Only a change of the reset reveals the pattern.
    const isSameReset = sentAt + resetAfterMs < watchedResetAt + ROUNDING_MS;
    if (isSameReset) return;
    this.#resetAt = now + resetAfterMs;

    const wasGradual = this.#pattern === "gradual";
    this.#resetsWithoutEarlyUnit =
      wasGradual && !isBeforeReset ? this.#resetsWithoutEarlyUnit + 1 : 0;

    // The reset of a bucket moves before it is reached. In a sliding window, the units are not back after it. But late
    // in a new window, other callers may have taken them, so that is a sign only if the quota was already gradual.
    const isEarlyInWindow = resetAfterMs > this.#windowMs / 2;
    const areUnitsMissing = remaining + 1 <= this.#limit / 2 && (wasGradual || isEarlyInWindow);
    if (isBeforeReset || areUnitsMissing) {
      this.#pattern = "gradual";
      return;
    }

    // The units are back. That proves nothing after a lightly used window or a long idle time: then any quota has room.
    const wasMostlyUsed = previousRemaining < this.#limit / 2;
    const isSoonAfterReset = now < watchedResetAt + this.#windowMs / 2;
    this.#pattern = wasMostlyUsed && isSoonAfterReset ? "at-reset" : "unknown";
  }

  /** Returns the milliseconds until the missing units are back. */
  waitMs({ resetAfterMs, limit }: StatedQuota, missingUnits: number): number {
    const neverRefillsEarly = this.#resetsWithoutEarlyUnit >= MAX_RESETS_WITHOUT_EARLY_UNIT;
    if (this.#pattern === "at-reset" || neverRefillsEarly) return resetAfterMs;

    // In a full sliding window, the first unit returns a moment after the reset.
    const msPerUnit = this.#windowMs / this.#limit;
    const marginMs = limit ? Math.min(msPerUnit, SHORTEST_PAUSE_MS) : 0;
    const longestMs = resetAfterMs + marginMs;
    if (this.#pattern === "unknown") return longestMs;

    // Wait for one more unit, to make up for an uneven refill.
    const refillMs = Math.max((missingUnits + 1) * msPerUnit, SHORTEST_PAUSE_MS);
    return Math.min(refillMs, longestMs);
  }
}
