// A timer whose time passes only when a test says so, and settled(), which waits for the promises that a step has
// started.

import type { Timer } from "tidegate/internal";
import type { ManualClock } from "./manual-clock.ts";

/** A timer on a manual clock. */
export interface ManualTimer extends Timer {
  /** Advances the clock, and runs the timers that are due, each at its time and with all of its effects. */
  advanceMs(milliseconds: number): Promise<void>;
  /** Advances the clock to the next timer, if there is one, and runs it. */
  advanceToNext(): Promise<void>;
  /** Number of waiting timers. */
  readonly size: number;
}

interface PendingTimer {
  readonly atUs: number;
  readonly work: () => void;
}

/**
 * Creates a timer that moves `clock`.
 * @param idle waits for the effects of a timer. Pass another function if they include real I/O.
 */
export function createManualTimer(clock: ManualClock, idle = settled): ManualTimer {
  const waiting = new Set<PendingTimer>();
  /** Returns the earliest timer that is due by `endUs`; of several at one instant, the one that was set first. */
  const earliestDueBy = (endUs: number) => {
    let next: PendingTimer | undefined;
    for (const due of waiting) {
      if (due.atUs <= endUs && (next === undefined || due.atUs < next.atUs)) next = due;
    }
    return next;
  };

  return {
    after(delayMs, work) {
      const due = { atUs: clock.now() + delayMs * 1_000, work };
      waiting.add(due);
      return () => void waiting.delete(due);
    },
    async advanceMs(milliseconds) {
      const endUs = clock.now() + milliseconds * 1_000;
      await idle();
      for (let due = earliestDueBy(endUs); due !== undefined; due = earliestDueBy(endUs)) {
        waiting.delete(due);
        // A test may have moved the clock past this timer. Never move it back for that.
        clock.setUs(Math.max(clock.now(), due.atUs));
        due.work();
        await idle();
      }
      clock.setUs(endUs);
    },
    advanceToNext() {
      const atUs = earliestDueBy(Number.POSITIVE_INFINITY)?.atUs ?? 0;
      return this.advanceMs(Math.ceil(Math.max(atUs - clock.now(), 0) / 1_000));
    },
    get size() {
      return waiting.size;
    },
  };
}

/** Resolves when all promises have settled that do not depend on external events. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
