// Runs the updates of the policies one after another, and in slices, so that they delay no request. Only the edits by
// an application's code cannot wait, because calls such as setPolicy() are synchronous.
//
// Such an edit may come while an update is paused between two slices. That update has read the old state, and would
// overwrite the edit when it resumes. So the edit finishes that update first.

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
    this.finishRunning();
    edit();
    // The edit needs a call of `updated` too, in order with the other updates.
    this.run(noSteps());
  }

  /** Runs the rest of a paused update at once. */
  finishRunning(): void {
    // This exhausts the generator, so the next slice of run() finds it done, and resolves.
    if (this.#running !== undefined) atOnce(this.#running);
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
