/** Runs work after a delay. Tests decide when a delay is over. */
export interface Timer {
  /** Runs `work` once, after `delayMs`. The returned function cancels it. */
  after(delayMs: number, work: () => void): () => void;
}

/** Waits for `work`, but for no longer than `ms`. The work goes on after that. */
export function waitAtMost(ms: number, timer: Timer, work: Promise<unknown>): Promise<unknown> {
  const timeout = Promise.withResolvers<void>();
  const cancel = timer.after(ms, timeout.resolve);
  return Promise.race([work, timeout.promise]).finally(cancel);
}
