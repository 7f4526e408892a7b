// Runs the jobs of a node one after the other, and pauses every few milliseconds so that other work can run. No job
// sees the half-done work of another.

import type { Timer } from "tidegate/internal";

/** Work that yields wherever it may pause. */
export type QuotaJob<Result = void> = Generator<undefined, Result, undefined>;

interface QueuedJob {
  readonly steps: QuotaJob<unknown>;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

const SLICE_MS = 2;

export class JobQueue {
  readonly #timer: Timer & { now(): number };
  /** In order. The first one is running or paused. */
  readonly #jobs = new Set<QueuedJob>();
  /** Time of all steps since the last pause. Many short jobs may share one tick of the event loop. */
  #usedMs = 0;

  constructor(timer: Timer & { now(): number }) {
    this.#timer = timer;
  }

  /** Starts the job at once if no other one waits. */
  run<Result>(steps: QuotaJob<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const wasIdle = this.#jobs.size === 0;
      this.#jobs.add({ steps, resolve, reject });
      if (wasIdle) this.#runSlice();
    });
  }

  #runSlice(): void {
    const startMs = this.#timer.now() - this.#usedMs;
    // The loop also reaches the jobs that are added while it runs.
    for (const job of this.#jobs) {
      if (this.#advance(job, startMs) === "paused") {
        this.#usedMs = 0;
        this.#timer.after(0, () => this.#runSlice());
        return;
      }
      this.#jobs.delete(job);
    }
    this.#usedMs = this.#timer.now() - startMs;
  }

  /** Runs a job until it settles, or the slice is over. */
  #advance(job: QueuedJob, sliceStartMs: number): "settled" | "paused" {
    try {
      while (this.#timer.now() - sliceStartMs < SLICE_MS) {
        const step = job.steps.next();
        if (step.done) {
          job.resolve(step.value);
          return "settled";
        }
      }
      return "paused";
    } catch (error) {
      job.reject(error);
      return "settled";
    }
  }
}
