import { withResolvers } from "../platform/es2024.ts";

/** Runs work after a delay. Tests decide when a delay is over. */
export interface Timer {
  /** Runs `work` once, after `delayMs`. The returned function cancels it. */
  after(delayMs: number, work: () => void, options?: TimerOptions): () => void;
}

interface TimerOptions {
  /** Whether the timer keeps the process alive. */
  readonly ref: boolean;
}

/** For a timer that no caller waits for, such as that of a probe. It does not keep the process alive. */
export const BACKGROUND = { ref: false };

/** Waits for `work`, but for no longer than `ms`. The work goes on after that. */
export function waitAtMost(ms: number, timer: Timer, work: Promise<unknown>): Promise<unknown> {
  const timeout = withResolvers<void>();
  const cancel = timer.after(ms, timeout.resolve);
  return Promise.race([work, timeout.promise]).finally(cancel);
}

/**
 * A timeout passes in steps. A process that is busy for longer than a step can send and read before the next one, so
 * it does not take its own delay for one of the store.
 */
export const STEPS = 5;

/** Like `timer.after`, but the time passes in STEPS. */
export function afterSteps(
  timer: Timer,
  delayMs: number,
  work: () => void,
  options?: TimerOptions,
): () => void {
  let cancel: () => void;
  const wait = (steps: number) => {
    cancel = timer.after(delayMs / STEPS, steps > 1 ? () => wait(steps - 1) : work, options);
  };
  wait(STEPS);
  return () => cancel();
}

/** How long a call of an application may queue while its store keeps answering. */
export const MAX_QUEUE_MS = 5_000;
