// Finds out how a quota of another API refills. "Remaining: 0, Reset: 60" may mean that all units return in 60 seconds,
// as in a fixed window. Or they return gradually until then, as in a bucket or a sliding window, and waiting for the
// reset would waste much of the quota. The headers look the same for both, so we observe how they change over time.
//
// For example, with a limit of 100 and a reset at 12:01:00:
// - If a response at 12:00:30 states a later reset, the quota is a bucket: "gradual".
// - If 5 units were left before the reset, and only 7 just after it, it is a sliding window: also "gradual".
// - If 5 were left before the reset, and 99 just after it, it is a fixed window: "at-reset".

import type { StatedQuota } from "./stated-quota.ts";

/** Two responses may state the same reset this far apart, because the reset and Date are in whole seconds. */
export const RESET_TOLERANCE_MS = 2_000;
export const SHORTEST_PAUSE_MS = 1_000;

/** If no unit returns ahead of this many resets in a row, we wait for the reset even of a quota that seems gradual. */
const MAX_RESETS_WITHOUT_EARLY_UNIT = 2;

type Pattern = "unknown" | "at-reset" | "gradual";

/** How a response differs from the previous one. "The reset" is the one that earlier responses have stated. */
interface Change {
  /** Whether the response states a later reset. */
  readonly hasResetMoved: boolean;
  readonly isBeforeReset: boolean;
  /** Whether less than half a window has passed since the reset. */
  readonly isSoonAfterReset: boolean;
  /** Whether the newly stated reset is more than half a window away. */
  readonly isEarlyInWindow: boolean;
  /** The call took a unit. So if no fewer remain than before, one has returned. */
  readonly hasUnitReturned: boolean;
  /** Whether more than half of the limit was in use at the previous response. */
  readonly wasMostlyUsed: boolean;
  /** Whether at least half of the limit is in use now, apart from this call's unit. */
  readonly isMostlyUsed: boolean;
}

/** The observations of one quota. All times are wall-clock milliseconds. */
export class RefillPattern {
  #pattern: Pattern = "unknown";
  /**
   * An "early unit" is one that returns before the stated reset. Some APIs state the time of their next unit as the
   * reset. Their quota looks gradual, but never has an early unit.
   */
  #resetsWithoutEarlyUnit = 0;

  // The size of the quota: the largest limit and the longest time to a reset so far.
  #limit = 0;
  #windowMs = 0;

  // The state that the next response is compared with.
  #watchedResetAt: number | undefined;
  #previousRemaining = 0;

  /** Records the quota in the response to a call that was not denied. */
  record(quota: StatedQuota, sentAt: number, now: number): void {
    const { remaining, resetAfterMs, limit } = quota;
    // Without a stated limit, assume that this call took the first unit.
    this.#limit = Math.max(this.#limit, limit || remaining + 1);
    this.#windowMs = Math.max(this.#windowMs, resetAfterMs);

    const change = this.#compare(quota, sentAt, now);
    const previous = this.#pattern;
    this.#pattern = nextPattern(previous, change);
    this.#resetsWithoutEarlyUnit = nextResetsWithoutEarlyUnit(
      this.#resetsWithoutEarlyUnit,
      previous,
      change,
    );

    this.#previousRemaining = remaining;
    if (this.#watchedResetAt === undefined || change.hasResetMoved) {
      this.#watchedResetAt = now + resetAfterMs;
    }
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

  #compare({ remaining, resetAfterMs }: StatedQuota, sentAt: number, now: number): Change {
    const resetAt = this.#watchedResetAt ?? now + resetAfterMs;
    const halfWindowMs = this.#windowMs / 2;
    const halfLimit = this.#limit / 2;

    return {
      hasResetMoved: sentAt + resetAfterMs >= resetAt + RESET_TOLERANCE_MS,
      isBeforeReset: now < resetAt - RESET_TOLERANCE_MS,
      isSoonAfterReset: now < resetAt + halfWindowMs,
      isEarlyInWindow: resetAfterMs > halfWindowMs,
      hasUnitReturned: remaining >= this.#previousRemaining,
      wasMostlyUsed: this.#previousRemaining < halfLimit,
      isMostlyUsed: remaining + 1 <= halfLimit,
    };
  }
}

function nextPattern(previous: Pattern, change: Change): Pattern {
  // Only a move of the reset reveals the pattern.
  if (!change.hasResetMoved) return previous;

  // The reset of a bucket moves before it is reached.
  if (change.isBeforeReset) return "gradual";

  // In a sliding window, the units are not back after the reset. But late in a new fixed window, other callers may have
  // taken them, so then this is a sign only if the quota was already gradual.
  if (change.isMostlyUsed && (change.isEarlyInWindow || previous === "gradual")) return "gradual";

  // The units are back. That proves nothing after a lightly used window or a long idle time: then any quota has room.
  return change.wasMostlyUsed && change.isSoonAfterReset ? "at-reset" : "unknown";
}

/** Returns the new number of resets in a row that a gradual quota has reached without an early unit. */
function nextResetsWithoutEarlyUnit(count: number, previous: Pattern, change: Change): number {
  const hasRefilledEarly = change.isBeforeReset && (change.hasUnitReturned || change.hasResetMoved);
  if (hasRefilledEarly) return 0;

  if (!change.hasResetMoved) return count;
  return previous === "gradual" ? count + 1 : 0;
}
