/** Runs work at the end of a tick of the event loop. Tests decide when a tick ends. */
export interface Scheduler {
  /** Runs `work` once, after the current tick of the event loop has processed all its input. */
  afterTick(work: () => void): void;
}
