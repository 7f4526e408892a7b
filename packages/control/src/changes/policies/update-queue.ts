// Runs the updates of the policies one after another, and in slices, so that they delay no request. Only the edits by
// an application's code cannot wait, because calls such as setPolicy() are synchronous.
//
// Such an edit may come while an update is paused between two slices. That update has read the old state, and would
// overwrite the edit when it resumes. There are two remedies:
//
//   runNow()         finishes the paused update first. It suits rare edits, such as a new policy.
//   repeatIfBusy()   makes the edit again after the update. It suits frequent ones, such as the override of one key.

import { createQueue } from "../../base/queue.ts";
import { atOnce, inSlices, type Steps, type TickTimers } from "../../base/slices.ts";

interface UpdateQueueOptions {
  readonly timers: TickTimers;
  readonly log: { readonly revision: number };
  /** Called after each update that has succeeded, with the revision that the log had at its start. */
  readonly updated: (revision: number) => void;
}

export class UpdateQueue {
  readonly #options: UpdateQueueOptions;
  readonly #queue = createQueue();
  /** The update that is running in slices. */
  #running: Steps<unknown> | undefined;
  #isStopped = false;

  constructor(options: UpdateQueueOptions) {
    this.#options = options;
  }

  /** Runs an update after all earlier ones. Resolves to undefined if stop() came first, or runNow() has finished it. */
  run<Result>(update: Steps<Result>): Promise<Result | undefined> {
    return this.#queue(async () => {
      if (this.#isStopped) return undefined;

      const { log, timers, updated } = this.#options;
      const { revision } = log;
      this.#running = update;
      try {
        const result = await inSlices(update, timers);
        updated(revision);
        return result;
      } finally {
        this.#running = undefined;
      }
    });
  }

  /** Runs an edit at once, ahead of the updates that wait. */
  runNow(edit: () => void): void {
    // This exhausts the generator, so the next slice of run() finds it done, and resolves.
    if (this.#running !== undefined) atOnce(this.#running);
    edit();
    // The edit needs a call of `updated` too, in order with the other updates.
    this.run(noSteps());
  }

  /** Call it after an edit that is safe to repeat. If an update is paused, the edit is queued again. */
  repeatIfBusy(edit: () => void): void {
    if (this.#running !== undefined) this.#queue(async () => edit());
  }

  /** Resolves when all updates so far have ended. */
  untilIdle(): Promise<void> {
    return this.#queue(async () => undefined);
  }

  /** Resolves when no update is running. Those that have not started are ignored. */
  stop(): Promise<void> {
    this.#isStopped = true;
    return this.untilIdle();
  }
}

function* noSteps(): Steps {}
