// A job is one call of schedule(). It sleeps while it waits, and checks after each wake-up whether it is cancelled.

import type { Requests, ScheduleOptions } from "../../limiter.ts";
import { onAbort } from "../abort.ts";
import type { Waiter } from "./queues/wait-queue.ts";

/** One call of schedule(). */
export interface Job {
  readonly requests: Requests;
  readonly options: ScheduleOptions;
  /** The job as a member of the wait queues. */
  readonly waiter: Waiter;
  /** Aborts the work if its reservation is lost, or if close() gives up on it. */
  readonly lost: AbortController;
}

export function wakeJob({ waiter }: Job): void {
  waiter.sleeper.wake();
}

/** If the job has a signal, lets that wake it, and returns a function that removes the listener. */
export function wakeOnAbort(job: Job): (() => void) | undefined {
  const { signal } = job.options;
  return signal && onAbort(signal, () => wakeJob(job));
}
