// The calls of schedule() that have not returned: keeps and settles their reservations, and drains them for close().

import { TidegateError } from "../../errors.ts";
import type { Held, Limiter, Requests, Reservation, ScheduleOptions } from "../../limiter.ts";
import { type Resolvers, withResolvers } from "../../platform/es2024.ts";
import type { Warning } from "../../ports/telemetry.ts";
import { type Timer, waitAtMost } from "../../ports/timer.ts";
import { systemTimer } from "../../runtime/system.ts";
import { keepAlive } from "../reservations/keep-alive.ts";
import type { Waiter } from "./wait-queues.ts";

/** One call of schedule(). */
export interface Job {
  readonly requests: Requests;
  readonly options: ScheduleOptions;
  readonly waiter: Waiter;
  /** Aborts if the reservation is lost. */
  readonly lost: AbortController;
  hasStarted?: true;
}

/** The reservation of a job. */
interface Kept {
  readonly job: Job;
  readonly reservation: Reservation;
  /** Starts the extensions, and returns a function that stops them. */
  readonly start: () => () => void;
  stop: () => void;
  /** Set once the work settles it. Resolves with false if that was rejected. */
  isSettled?: Promise<boolean> | undefined;
}

export class OpenJobs {
  readonly #calls: Pick<Limiter, "extend" | "settle">;
  readonly #timer: Timer;
  /** By id. */
  readonly #kept = new Map<string, Kept>();
  #count = 0;
  /** Set by drain(). */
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
    if (this.#drained !== undefined)
      throw new TidegateError("LIMITER_CLOSED", "the limiter is closed");
  }

  /** Extends a reservation until it is settled. */
  keep(job: Job, reservation: Reservation): void {
    const start = () => keepAlive(this.#calls, this.#timer, reservation, job.lost);
    this.#kept.set(reservation.id, { job, reservation, start, stop: start() });
  }

  /** Stops the extensions of a reservation that its work settles, and resumes them if that is rejected. */
  settling(held: Held, result: Promise<unknown>): void {
    const kept = this.#kept.size > 0 ? this.#kept.get(held?.id) : undefined;
    if (kept === undefined || kept.isSettled !== undefined) return;
    kept.stop();
    const resume = () => {
      kept.isSettled = undefined;
      kept.stop = kept.start();
      return false;
    };
    kept.isSettled = result.then(() => true, resume);
  }

  /**
   * Settles a reservation, unless its work or drain() has done that. A job that never started has used nothing.
   * A failure must not hide the result of the work.
   */
  async settle(reservation: Reservation): Promise<void> {
    const kept = this.#kept.get(reservation.id);
    if (kept === undefined) return;
    this.#kept.delete(reservation.id);
    const isOpen = !(await kept.isSettled);
    kept.stop();
    const isHeld = reservation.permitTtlMs > 0 || reservation.ttlMs > 0;
    const used = kept.job.hasStarted ? undefined : 0;
    if (isOpen && isHeld) await this.#calls.settle(reservation, used).catch(() => undefined);
  }

  /** Cancels the jobs that have not started, and waits for the others. Returns undefined if there are no jobs. */
  drain(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> | undefined {
    this.#drained = withResolvers();
    if (this.#count === 0) return undefined;
    for (const { job } of this.#kept.values()) job.waiter.wake();
    // Work takes real time, whatever the limiter's timer is. A timeout of 0 also works under fake timers.
    const waited =
      timeoutMs === 0
        ? Promise.resolve()
        : waitAtMost(timeoutMs, systemTimer, this.#drained.promise);
    return waited.then(() => this.#abort(timeoutMs, warn));
  }

  #abort(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> {
    const all = [...this.#kept.values()];
    const running = all.filter(({ job }) => job.hasStarted);
    const reason = "the limiter closed before the job had finished";
    for (const { job } of running) job.lost.abort(new TidegateError("LIMITER_CLOSED", reason));
    if (running.length > 0 && timeoutMs > 0) {
      const jobs = running.length === 1 ? "1 job or request" : `${running.length} jobs or requests`;
      const message =
        `close() gave up on ${jobs} after ${timeoutMs} ms, and released the permits. ` +
        'Allow more time, as in close({ timeout: "25s" }), and do not await close() inside a job.';
      warn({ code: "TIDEGATE_CLOSE_TIMEOUT", message });
    }
    return Promise.all(all.map(({ reservation }) => this.settle(reservation)));
  }
}
