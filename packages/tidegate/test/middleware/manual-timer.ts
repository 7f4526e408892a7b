// A timer on a manual clock: it fires when the clock moves past its time, and not before.

import type { Timer } from "tidegate/internal";
import type { ManualClock } from "../support/manual-clock.ts";
import { watchChanges } from "./until.ts";

/** A timer that stands still until it is advanced. */
export interface ManualTimer extends Timer {
  /** Resolves when this many timers wait for a turn in a queue, which takes less than 5 s; for 0, when none is left. */
  untilWaiting(count: number): Promise<void>;
  /** Resolves when a timer is due within this time. */
  untilDueIn(milliseconds: number): Promise<void>;
  /** Moves the clock, and runs the timers that are due in order. Each settles before the next one runs. */
  advanceMs(milliseconds: number): Promise<void>;
}

/** Creates a timer that moves `clock` with it. */
export function createManualTimer(clock: ManualClock): ManualTimer {
  const waiting = new Set<{ readonly atUs: number; readonly work: () => void }>();
  const changes = watchChanges();
  const nextBy = (endUs: number) => {
    const due = [...waiting].filter(({ atUs }) => atUs <= endUs);
    return due.toSorted((a, b) => a.atUs - b.atUs)[0];
  };
  return {
    after(delayMs, work) {
      const one = { atUs: clock.now() + delayMs * 1_000, work };
      waiting.add(one);
      changes.tell();
      return () => {
        waiting.delete(one);
        changes.tell();
      };
    },
    untilWaiting: (count) =>
      changes.until(
        () =>
          [...waiting].filter(({ atUs }) => count === 0 || atUs < clock.now() + 5e6).length ===
          count,
      ),
    untilDueIn: (milliseconds) =>
      changes.until(() => nextBy(clock.now() + milliseconds * 1_000) !== undefined),
    async advanceMs(milliseconds) {
      const endUs = clock.now() + milliseconds * 1_000;
      for (let one = nextBy(endUs); one !== undefined; one = nextBy(endUs)) {
        clock.setUs(one.atUs);
        waiting.delete(one);
        one.work();
        await turn();
      }
      clock.setUs(endUs);
      await turn();
    },
  };
}

/** Waits until started work has settled. */
function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
