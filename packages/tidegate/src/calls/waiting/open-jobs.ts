// Tracks the jobs of schedule() that have not returned yet. It keeps their reservations alive while they run, settles
// them afterwards, and lets close() wait for them.

import { TidegateError } from "../../errors.ts";
import type { Held, Limiter, Requests, Reservation, ScheduleOptions } from "../../limiter.ts";
import { type Resolvers, withResolvers } from "../../platform/es2024.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import { keepAlive } from "../reservations/keep-alive.ts";
import type { Waiter } from "./wait-queue.ts";

/** One call of schedule(). */
export interface Job {
  readonly requests: Requests;
  readonly options: ScheduleOptions;
  readonly waiter: Waiter;
  /** Aborts the work if its reservation is lost, or if close() gives up on it. */
  readonly lost: AbortController;
  /** Set by OpenJobs.start(). */
  hasStarted?: true;
}

/** A job that has its reservation. */
interface ReservedJob {
  readonly job: Job;
  readonly reservation: Reservation;
  stopExtending: () => void;
  /** Set if the work settles the reservation itself. Resolves with whether that has succeeded. */
  settledByWork?: Promise<boolean> | undefined;
}

export class OpenJobs {
  readonly #calls: Pick<Limiter, "extend" | "settle">;
  readonly #timer: Timer;
  /** By the id of the reservation. */
  readonly #reserved = new Map<string, ReservedJob>();
  /** By the name of a wait queue: how many of its jobs hold permits. */
  readonly #permitHolders = new Map<string, number>();
  /** All jobs, including those that still wait for their turn. */
  #count = 0;
  /** Set once the limiter is closing. Resolves when the last job has left. */
  #drained: Resolvers<void> | undefined;

  constructor(calls: Pick<Limiter, "extend" | "settle">, timer: Timer) {
    this.#calls = calls;
    this.#timer = timer;
  }

  enter(): void {
    this.#count += 1;
  }

  leave(): void {
    this.#count -= 1;
    if (this.#count === 0) this.#drained?.resolve();
  }

  /** Throws if the job must not start: its signal has aborted, or the limiter is closing. */
  throwIfCancelled({ options }: Job): void {
    options.signal?.throwIfAborted();
    if (this.#drained !== undefined) {
      throw new TidegateError("LIMITER_CLOSED", "the limiter is closed");
    }
  }

  /** Call it right before the work. It throws if the job is cancelled. */
  start(job: Job): void {
    this.throwIfCancelled(job);
    job.hasStarted = true;
  }

  /** Extends a reservation until it is settled. */
  keepAlive(job: Job, reservation: Reservation): void {
    const stopExtending = this.#startExtending(job, reservation);
    this.#reserved.set(reservation.id, { job, reservation, stopExtending });
  }

  /** Follows a settlement. If a job's work settles its own reservation, the extensions stop unless that fails. */
  settling(held: Held, result: Promise<unknown>): void {
    // `held` has not been validated, so it may be undefined.
    const reserved = this.#reserved.size > 0 ? this.#reserved.get(held?.id) : undefined;
    if (reserved === undefined || reserved.settledByWork !== undefined) return;

    reserved.stopExtending();
    reserved.settledByWork = result.then(
      () => true,
      () => {
        reserved.settledByWork = undefined;
        reserved.stopExtending = this.#startExtending(reserved.job, reserved.reservation);
        return false;
      },
    );
  }

  /** Settles the reservation of a job, unless its work or drain() has done that. */
  async settle(reservation: Reservation): Promise<void> {
    const reserved = this.#reserved.get(reservation.id);
    if (reserved === undefined) return;
    this.#reserved.delete(reservation.id);

    const isSettled = await reserved.settledByWork;
    reserved.stopExtending();
    const holdsAnything = reservation.permitTtlMs > 0 || reservation.ttlMs > 0;
    if (isSettled || !holdsAnything) return;

    // A job that has run keeps its estimate. One that never started has used nothing.
    const used = reserved.job.hasStarted ? undefined : 0;
    // A failed settlement must not hide the result of the work.
    await this.#calls.settle(reservation, used).catch(() => undefined);
  }

  addPermitHolder({ waiter }: Job): void {
    for (const name of waiter.names) {
      this.#permitHolders.set(name, this.countPermitHolders(name) + 1);
    }
  }

  removePermitHolder({ waiter }: Job): void {
    for (const name of waiter.names) {
      const count = this.countPermitHolders(name) - 1;
      if (count > 0) {
        this.#permitHolders.set(name, count);
      } else {
        this.#permitHolders.delete(name);
      }
    }
  }

  countPermitHolders(queueName: string): number {
    return this.#permitHolders.get(queueName) ?? 0;
  }

  /** Cancels the jobs that have not started, and waits for the others. Returns undefined if there are no jobs. */
  drain(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> | undefined {
    this.#drained = withResolvers();
    if (this.#count === 0) return undefined;

    // A job may have its reservation, but still sleep until its slot in a leaky bucket.
    for (const { job } of this.#reserved.values()) job.waiter.sleeper.wake();

    // Work takes real time, whatever the limiter's timer is. A timeout of 0 must also work under fake timers.
    const waited =
      timeoutMs === 0
        ? Promise.resolve()
        : waitAtMost(timeoutMs, systemTimer, this.#drained.promise);
    return waited.then(() => this.#abortRemaining(timeoutMs, warn));
  }

  #abortRemaining(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> {
    const remaining = [...this.#reserved.values()];
    const running = remaining.filter(({ job }) => job.hasStarted);

    const reason = "the limiter closed before the job had finished";
    for (const { job } of running) {
      job.lost.abort(new TidegateError("LIMITER_CLOSED", reason));
    }
    if (running.length > 0 && timeoutMs > 0) {
      warn(closeTimeoutWarning(running.length, timeoutMs));
    }
    return Promise.all(remaining.map(({ reservation }) => this.settle(reservation)));
  }

  #startExtending(job: Job, reservation: Reservation): () => void {
    return keepAlive(this.#calls, this.#timer, reservation, job.lost);
  }
}

function closeTimeoutWarning(jobCount: number, timeoutMs: number): Warning {
  const jobs = jobCount === 1 ? "1 job or request" : `${jobCount} jobs or requests`;
  const message =
    `close() gave up on ${jobs} after ${timeoutMs} ms, and released the permits. ` +
    'Allow more time, as in close({ timeout: "25s" }), and do not await close() inside a job.';
  return { code: "TIDEGATE_CLOSE_TIMEOUT", message };
}
