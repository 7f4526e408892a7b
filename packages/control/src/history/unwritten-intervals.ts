// The intervals that a node has recorded but not yet written to the history, oldest first. The list grows while the
// store is down. To bound its memory, intervals are compressed, old ones are merged, and after a day they are dropped.

import type { Timers } from "../base/timers.ts";
import { type Interval, unpackTraffic } from "./interval.ts";
import { FINE_TIER, MINUTE_MS, startOf } from "./step.ts";
import { packSum } from "./step-codec.ts";

const MINUTES_PER_DAY = 1_440;
/** Enough for one day: one for each minute, and the recent intervals that are not merged yet. */
const MAX_INTERVALS = MINUTES_PER_DAY + FINE_TIER.keepMs / FINE_TIER.stepMs;

export class UnwrittenIntervals {
  readonly #timers: Timers;
  #intervals: Interval[] = [];
  /** The store may already have this interval, so it must not be merged with another. */
  #sent: Interval | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  get intervals(): readonly Interval[] {
    return this.#intervals;
  }

  add(interval: Interval, nowMs: number): void {
    // Normally an interval is written at once. Compressing it pays only if it has to wait behind others.
    const mustWait = this.#intervals.length > 0;
    this.#intervals.push(mustWait ? this.#pack(interval) : interval);
    this.#mergeOld(nowMs);
    if (this.#intervals.length > MAX_INTERVALS) this.#intervals.shift();
  }

  /** Passes each interval to `write`, also those that arrive meanwhile. If that fails, the interval stays. */
  async drain(write: (interval: Interval) => Promise<void>): Promise<void> {
    for (let oldest = this.#intervals[0]; oldest !== undefined; oldest = this.#intervals[0]) {
      this.#sent = oldest;
      await write(oldest);
      // A full list may have dropped it during the write.
      if (this.#intervals[0] === oldest) this.#intervals.shift();
    }
  }

  /**
   * Merges the old intervals of each minute. The history keeps steps of ten seconds, the fine tier, only for a short
   * time. Until then intervals stay apart, or the traffic of a minute would appear as a peak in one of those steps.
   */
  #mergeOld(nowMs: number): void {
    const expiredMs = nowMs - FINE_TIER.keepMs - FINE_TIER.stepMs;
    const newestFirst: Interval[] = [];
    for (const interval of this.#intervals.toReversed()) {
      const later = newestFirst.at(-1);
      if (later !== undefined && later.sinceMs <= expiredMs && this.#canJoin(interval, later)) {
        newestFirst[newestFirst.length - 1] = this.#pack(later, [interval]);
      } else {
        newestFirst.push(interval);
      }
    }
    this.#intervals = newestFirst.reverse();
  }

  #canJoin(earlier: Interval, later: Interval): boolean {
    return earlier !== this.#sent && minuteOf(earlier) === minuteOf(later);
  }

  /**
   * Returns a compressed copy of an interval that also has the data of earlier ones. The compression runs in the
   * background, so the copy's `traffic` is a promise, which unpackTraffic() awaits.
   */
  #pack(last: Interval, earlier: readonly Interval[] = []): Interval {
    const all = [...earlier, last];
    const traffic = Promise.all(all.map(unpackTraffic)).then((steps) =>
      packSum(steps, this.#timers),
    );
    const spans = [...new Set(all.flatMap((interval) => interval.spans))];
    return { ...last, traffic, spans };
  }
}

export function minuteOf({ sinceMs }: Interval): number {
  return startOf(sinceMs, MINUTE_MS);
}
