// Runs the jobs of a node one after the other, and pauses every few milliseconds so that other work can run. No job
// sees the half-done work of another.

import type { Timer } from "tidegate/internal";

/** Work that yields wherever it may pause. */
export type QuotaJob = Generator<undefined, void, undefined>;

const SLICE_MS = 2;

export class JobQueue {
  readonly #timer: Timer & { now(): number };
  readonly #jobs = new Set<{ job: QuotaJob; resolve(): void; reject(error: unknown): void }>();
  /** Time of all steps since the last pause. Many short jobs may share one tick of the event loop. */
  #usedMs = 0;

  constructor(timer: Timer & { now(): number }) {
    this.#timer = timer;
  }

  /** Starts the job at once if no other one waits. */
  run(job: QuotaJob): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#jobs.add({ job, resolve, reject }).size === 1) this.#continue();
    });
  }

  #continue(): void {
    const startMs = this.#timer.now() - this.#usedMs;
    for (const job of this.#jobs) {
      try {
        do {
          if (this.#timer.now() - startMs < SLICE_MS) continue;
          this.#usedMs = 0;
          this.#timer.after(0, () => this.#continue());
          return;
        } while (!job.job.next().done);
        job.resolve();
      } catch (error) {
        job.reject(error);
      }
      this.#jobs.delete(job);
    }
    this.#usedMs = this.#timer.now() - startMs;
  }
}
