import type { Scheduler } from "tidegate/internal";

/** A scheduler whose turns end on command. */
export interface ManualScheduler extends Scheduler {
  /** Runs the tasks that wait for the end of the turn. New tasks wait for the next one. */
  endTurn(): void;
  /** Number of waiting tasks. */
  readonly size: number;
}

/** Creates the scheduler. */
export function createManualScheduler(): ManualScheduler {
  let waiting: (() => void)[] = [];
  return {
    afterTurn: (work) => void waiting.push(work),
    endTurn() {
      const ended = waiting;
      waiting = [];
      for (const work of ended) work();
    },
    get size() {
      return waiting.length;
    },
  };
}
