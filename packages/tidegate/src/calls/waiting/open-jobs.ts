// The jobs of schedule() that have not returned yet. This class runs the work of a job that has got its reservation,
// and lets close() wait for all jobs.

import { holdsPermits } from "../../decisions/holdings.ts";
import { TidegateError } from "../../errors.ts";
import type { Held, Requests, Reservation, ScheduleOptions, Work } from "../../limiter.ts";
import { type Resolvers, withResolvers } from "../../platform/es2024.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { waitAtMost } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import { onAbort } from "../abort.ts";
import { JobReservation, type ReservationContext } from "./job-reservation.ts";
import { keyOfQueue } from "./queues/queue-name.ts";
import type { Waiter } from "./queues/wait-queue.ts";
import type { WaitQueues } from "./queues/wait-queues.ts";

/** One call of schedule(). */
export interface Job {
  readonly requests: Requests;
  readonly options: ScheduleOptions;
  /** The job as a member of the wait queues. */
  readonly waiter: Waiter;
  /** Aborts the work if its reservation is lost, or if close() gives up on it. */
  readonly lost: AbortController;
}

interface ReservedJob {
  readonly job: Job;
  /** Keeps its reservation alive, and settles it at the end. */
  readonly lease: JobReservation;
}

export class OpenJobs {
  readonly #context: ReservationContext;
  readonly #queues: WaitQueues;
  /** The jobs that have a reservation, by its id. */
  readonly #reserved = new Map<string, ReservedJob>();
  /** By the name of a wait queue: how many of its jobs hold permits. */
  readonly #permitHolders = new Map<string, number>();
  /** All jobs, including those that still wait for their turn. */
  #jobCount = 0;
  /** Set once the limiter is closing. Resolves when the last job has left. */
  #drained: Resolvers<void> | undefined;

  constructor(context: ReservationContext, queues: WaitQueues) {
    this.#context = context;
    this.#queues = queues;
  }

  /** Counts a new job until leave(). Throws if it is cancelled already. */
  enter(job: Job): void {
    this.throwIfCancelled(job);
    this.#jobCount += 1;
  }

  leave(): void {
    this.#jobCount -= 1;
    if (this.#jobCount === 0) this.#drained?.resolve();
  }

  /** Throws if the job must not start: its signal has aborted, or the limiter is closing. */
  throwIfCancelled({ options }: Job): void {
    options.signal?.throwIfAborted();
    if (this.#drained !== undefined) {
      throw new TidegateError("LIMITER_CLOSED", "the limiter is closed");
    }
  }

  /** Runs the work of a job under its reservation, and then settles that. */
  async run(job: Job, reservation: Reservation, work: Work<unknown> | undefined) {
    const { waiter, options, lost } = job;
    const lease = new JobReservation(this.#context, reservation, lost);
    this.#reserved.set(reservation.id, { job, lease });

    // The jobs in its queues may be waiting for its permits. With `retry: false`, it has never been in a wait queue.
    const blocksItsQueues = options.retry !== false && holdsPermits(reservation);
    if (blocksItsQueues) this.#addPermitHolders(waiter, 1);
    try {
      if (reservation.delayMs > 0) await this.#awaitSlot(job, reservation.delayMs);
      this.throwIfCancelled(job);
      lease.markStarted();
      const value = await work?.(reservation, combineSignals(options.signal, lost.signal));
      return { ...reservation, value };
    } finally {
      if (blocksItsQueues) {
        this.#addPermitHolders(waiter, -1);
        // Wake the next job now, so that it asks right behind the settlement, in the same round trip.
        this.#queues.wake(waiter.queueNames.map(keyOfQueue));
      }
      await this.#endReservation(reservation.id);
    }
  }

  /** If a job's work is settling the job's own reservation, stops extending that. Other settlements are ignored. */
  suspendKeepAlive(settled: Held, result: Promise<unknown>): void {
    if (this.#reserved.size === 0) return;
    // The argument has not been validated, so it may be undefined.
    this.#reserved.get(settled?.id)?.lease.yieldToSettlement(result);
  }

  /** Returns how many jobs from this wait queue hold permits of a concurrency limit. */
  countPermitHolders(queueName: string): number {
    return this.#permitHolders.get(queueName) ?? 0;
  }

  /** Cancels the jobs that have not started, and waits for the others. Returns undefined if there are no jobs. */
  drain(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> | undefined {
    this.#drained = withResolvers();
    if (this.#jobCount === 0) return undefined;

    // A job may have its reservation, but still sleep until its slot in a leaky bucket.
    for (const { job } of this.#reserved.values()) job.waiter.sleeper.wake();

    // Work takes real time, so we use the system's timer. A timeout of 0 uses none, and so works under fake timers too.
    const waited =
      timeoutMs === 0
        ? Promise.resolve()
        : waitAtMost(timeoutMs, systemTimer, this.#drained.promise);
    return waited.then(() => this.#abortRemaining(timeoutMs, warn));
  }

  /** Aborts the work that still runs after the timeout of close(), and ends all reservations. */
  #abortRemaining(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> {
    const ids = [...this.#reserved.keys()];
    const running = [...this.#reserved.values()].filter(({ lease }) => lease.hasStarted);

    const reason = "the limiter closed before the job had finished";
    for (const { job } of running) {
      job.lost.abort(new TidegateError("LIMITER_CLOSED", reason));
    }
    if (running.length > 0 && timeoutMs > 0) {
      warn(closeTimeoutWarning(running.length, timeoutMs));
    }
    return Promise.all(ids.map((id) => this.#endReservation(id)));
  }

  /** Both the job and drain() may end a reservation. Only the first has an effect. */
  #endReservation(id: string): Promise<void> | undefined {
    const reserved = this.#reserved.get(id);
    this.#reserved.delete(id);
    return reserved?.lease.end();
  }

  /** With `retry: false`: waits for the slot that the job has taken in a leaky bucket. */
  async #awaitSlot(job: Job, delayMs: number): Promise<void> {
    const { sleeper } = job.waiter;
    this.throwIfCancelled(job);

    // The job has left its wait queues, so from now on only a cancellation wakes it.
    sleeper.clearWakeUp();
    const stopListening = wakeOnAbort(job);
    await sleeper.sleep(this.#context.timer, delayMs);
    stopListening?.();
  }

  #addPermitHolders({ queueNames }: Waiter, change: 1 | -1): void {
    for (const name of queueNames) {
      const count = this.countPermitHolders(name) + change;
      if (count > 0) {
        this.#permitHolders.set(name, count);
      } else {
        this.#permitHolders.delete(name);
      }
    }
  }
}

/** If the job has a signal, lets that wake it, and returns a function that removes the listener. */
export function wakeOnAbort({ options, waiter }: Job): (() => void) | undefined {
  return options.signal && onAbort(options.signal, () => waiter.sleeper.wake());
}

function combineSignals(ofCaller: AbortSignal | undefined, lost: AbortSignal): AbortSignal {
  return ofCaller === undefined ? lost : AbortSignal.any([ofCaller, lost]);
}

function closeTimeoutWarning(jobCount: number, timeoutMs: number): Warning {
  const jobs = jobCount === 1 ? "1 job or request" : `${jobCount} jobs or requests`;
  const message =
    `close() gave up on ${jobs} after ${timeoutMs} ms, and released the permits. ` +
    'Allow more time, as in close({ timeout: "25s" }), and do not await close() inside a job.';
  return { code: "TIDEGATE_CLOSE_TIMEOUT", message };
}
