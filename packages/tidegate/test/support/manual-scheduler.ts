import type { Scheduler } from "tidegate/internal";

/** A scheduler whose ticks end on command. */
export interface ManualScheduler extends Scheduler {
  /** Runs the tasks that wait for the end of the tick. New tasks wait for the next one. */
  endTick(): void;
  /** Number of waiting tasks. */
  readonly size: number;
}

/** Creates the scheduler. */
export function createManualScheduler(): ManualScheduler {
  let waiting: (() => void)[] = [];
  return {
    afterTick: (work) => void waiting.push(work),
    endTick() {
      const ended = waiting;
      waiting = [];
      for (const work of ended) work();
    },
    get size() {
      return waiting.length;
    },
  };
}
