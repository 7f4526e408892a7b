// Runs the updates of the policies one after another, and in slices, so that they delay no request. Only the edits by
// an application's code cannot wait, because calls such as setPolicy() are synchronous.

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
    // A paused update would later overwrite the edit, so it is finished first. Its next slice then finds nothing to do.
    if (this.#running !== undefined) atOnce(this.#running);
    edit();
    // An empty update has the edit reported like any other.
    this.run(noSteps());
  }

  /** For an edit that was made beside the queue: if an update is running, which may undo it, queues it again. */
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
