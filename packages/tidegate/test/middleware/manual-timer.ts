// A timer on a manual clock: it fires when the test advances the clock to its time, and not before. A test can also
// wait until the code under test has set a timer, such as that of a request which waits for its turn in a queue.

import type { Timer } from "tidegate/internal";
import type { ManualClock } from "../support/manual-clock.ts";
import { watchChanges } from "./until.ts";

/** A turn in a queue comes sooner than this. Other timers, such as the extension of a permit, are due later. */
const MAX_TURN_US = 5_000_000;

/** A timer that stands still until it is advanced. */
export interface ManualTimer extends Timer {
  /** Resolves when this many timers wait for a turn in a queue; for 0, when no timer of any kind is left. */
  untilWaiting(count: number): Promise<void>;
  /** Resolves when a timer is due within this time. */
  untilDueIn(milliseconds: number): Promise<void>;
  /** Moves the clock, and runs the timers that are due in order. Each settles before the next one runs. */
  advanceMs(milliseconds: number): Promise<void>;
}

interface Timeout {
  readonly atUs: number;
  readonly work: () => void;
}

/** Creates a timer that moves `clock` with it. */
export function createManualTimer(clock: ManualClock): ManualTimer {
  const waiting = new Set<Timeout>();
  const changes = watchChanges();

  const findNextDue = (endUs: number) => {
    const due = [...waiting].filter(({ atUs }) => atUs <= endUs);
    return due.toSorted((a, b) => a.atUs - b.atUs)[0];
  };
  const countTurns = () =>
    [...waiting].filter(({ atUs }) => atUs < clock.now() + MAX_TURN_US).length;

  return {
    after(delayMs, work) {
      const timeout = { atUs: clock.now() + delayMs * 1_000, work };
      waiting.add(timeout);
      changes.tell();
      return () => {
        waiting.delete(timeout);
        changes.tell();
      };
    },
    untilWaiting: (count) =>
      changes.until(() => (count === 0 ? waiting.size === 0 : countTurns() === count)),
    untilDueIn: (milliseconds) =>
      changes.until(() => findNextDue(clock.now() + milliseconds * 1_000) !== undefined),
    async advanceMs(milliseconds) {
      const endUs = clock.now() + milliseconds * 1_000;
      for (let timeout = findNextDue(endUs); timeout !== undefined; timeout = findNextDue(endUs)) {
        clock.setUs(timeout.atUs);
        waiting.delete(timeout);
        timeout.work();
        await settled();
      }
      clock.setUs(endUs);
      await settled();
    },
  };
}

/** Waits until started work has settled. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
