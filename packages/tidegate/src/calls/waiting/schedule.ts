// Limiter.schedule(): a job waits for its turn, runs its work, and settles its reservation. This file also closes the
// limiter, which must let the jobs finish first. The client of the service shares this code.
//
// For example, jobs A, B and C arrive under a concurrency limit of 1. A gets the permit and runs, and keeps extending
// its reservation. B is denied and sleeps, and C waits behind B without a call to the store. A's settlement wakes B,
// which reserves and runs. If C's `maxWait` ends before its turn, it gets B's denial and has taken nothing.
//
// turn-search.ts has the wait of a job, and docs/design/waiting.md has the reasons.

import type { Decision } from "../../decisions/decision.ts";
import type {
  CheckRequest,
  CloseOptions,
  Held,
  Requests,
  Reservation,
  ScheduleOptions,
  Work,
} from "../../limiter.ts";
import { isZeroDuration } from "../../options/duration.ts";
import { validateOptions } from "../../options/options.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import type { ReserveHints } from "../../policy/hints.ts";
import { recordUs } from "../../policy/policy-settings.ts";
import {
  isList,
  requestError,
  requestsOf,
  toRequestList,
  validateCallOptions,
  validateCost,
  validateRequest,
  validateRequests,
} from "../../policy/request.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Warning } from "../../ports/telemetry.ts";
import type { Timer } from "../../ports/timer.ts";
import { createSystemId } from "../../runtime/system.ts";
import { onAbort } from "../abort.ts";
import { readDurationUs } from "../reservations/reservations.ts";
import { startHeartbeat } from "./heartbeat.ts";
import { type Job, OpenJobs } from "./open-jobs.ts";
import { keyOfQueue, queueNameOf } from "./queue-name.ts";
import { Sleeper } from "./sleeper.ts";
import { type TurnContext, TurnSearch } from "./turn-search.ts";
import { createWaiter } from "./wait-queue.ts";
import { WaitQueues } from "./wait-queues.ts";

export interface ScheduleTime {
  readonly timer: Timer;
  readonly clock: Clock;
}

/** Half of the time that Docker allows between SIGTERM and SIGKILL. */
const CLOSE_TIMEOUT_MS = 5_000;

export class JobScheduler {
  readonly #context: TurnContext;
  readonly #closeListeners = new Set<() => void>();
  #nextArrival = 0;
  #limiterId: string | undefined;
  /** Set once close() has begun. */
  #closed: Promise<void> | undefined;

  /** @param isShared whether other limiters share the counts. */
  constructor(
    calls: TurnContext["calls"],
    { timer, clock }: ScheduleTime,
    { isShared }: { isShared: boolean },
  ) {
    const queues = new WaitQueues();
    const jobs = new OpenJobs(calls, timer);
    const limiterId = () => {
      // Created on first use, because a Cloudflare Worker has no random numbers while it starts.
      this.#limiterId ??= createSystemId();
      return this.#limiterId;
    };
    this.#context = { calls, timer, clock, queues, jobs, isShared, limiterId };
  }

  /** See Limiter.schedule(). The hints apply only with `retry: false`. */
  async schedule(
    requests: Requests,
    work?: Work<unknown>,
    options: ScheduleOptions = {},
    hints?: ReserveHints,
  ) {
    validateArguments(work, options);
    const job = this.#createJob(requests, options);

    const { jobs } = this.#context;
    jobs.throwIfCancelled(job);
    jobs.enter();
    try {
      const decision = await this.#awaitTurn(job, hints);
      if (!decision.allowed) return decision;
      return await this.#run(job, decision as Reservation, work);
    } finally {
      jobs.leave();
    }
  }

  /**
   * Follows a settlement, because a waiting job may need the units or permits that it frees. Call it when the
   * settlement begins, and use its result in place of `result`.
   */
  settling<Result>(held: Held, result: Promise<Result>): Promise<Result> {
    const { jobs, queues } = this.#context;
    jobs.settling(held, result);
    if (queues.size === 0) return result;

    return result.then((value) => {
      queues.wake(readQueueNames(requestsOf(held)).map(keyOfQueue));
      return value;
    });
  }

  /** Lets the first waiter of each "policy:key" ask again; by default, of all keys. */
  wake(keys?: readonly string[]): void {
    this.#context.queues.wake(keys);
  }

  /** See Limiter.close(). `closeCalls` runs once: after the last job, or at once if there is none. */
  async close(
    options: CloseOptions,
    warn: (warning: Warning) => void,
    closeCalls: () => Promise<void>,
  ): Promise<void> {
    const { jobs, queues } = this.#context;
    const timeoutMs = readCloseTimeoutMs(options);
    if (this.#closed === undefined) {
      const drained = jobs.drain(timeoutMs, warn);
      this.#closed = drained === undefined ? closeCalls() : drained.then(closeCalls);
    }

    // A woken job sees that the limiter is closing, rejects, and wakes the next one.
    queues.wake();
    for (const listener of this.#closeListeners) listener();
    await this.#closed;
  }

  /** See Limiter.onClose(). */
  readonly onClose = (listener: () => void): (() => void) => {
    if (this.#closed === undefined) {
      this.#closeListeners.add(listener);
    } else {
      listener();
    }
    return () => this.#closeListeners.delete(listener);
  };

  #createJob(requests: Requests, options: ScheduleOptions): Job {
    const names = readQueueNames(requests);
    const maxWaitUs = readMaxWaitUs(options);
    const nowUs = this.#context.clock.now();
    const waiter = createWaiter({
      arrival: this.#nextArrival++,
      requests: toRequestList(requests),
      names,
      isList: isList(requests),
      ttl: options.ttl,
      sinceUs: nowUs,
      untilUs: nowUs + maxWaitUs,
      sleeper: new Sleeper(),
    });
    return { requests, options, waiter, lost: new AbortController() };
  }

  /** Returns a reservation or a denial, once the job has left the wait queues. */
  #awaitTurn(job: Job, hints?: ReserveHints): Promise<Decision> {
    const stopListening = wakeOnAbort(job);
    const stopHeartbeat = IS_WORKER ? startHeartbeat(job.waiter, this.#context) : undefined;

    const search = new TurnSearch(this.#context, job);
    return search.run(hints).finally(() => {
      stopHeartbeat?.();
      stopListening?.();
      search.leaveQueues();
    });
  }

  async #run(job: Job, reservation: Reservation, work: Work<unknown> | undefined) {
    const { jobs, queues } = this.#context;
    const { waiter, options, lost } = job;
    const holdsQueuedPermits = options.retry !== false && reservation.permitTtlMs > 0;

    jobs.keepAlive(job, reservation);
    if (holdsQueuedPermits) jobs.addPermitHolder(job);
    try {
      if (reservation.delayMs > 0) await this.#awaitSlot(job, reservation.delayMs);
      jobs.start(job);
      const value = await work?.(reservation, combineSignals(options.signal, lost.signal));
      return { ...reservation, value };
    } finally {
      if (holdsQueuedPermits) {
        jobs.removePermitHolder(job);
        // Wake the next job now, so that it asks right behind the settlement, in the same round trip.
        queues.wake(waiter.names.map(keyOfQueue));
      }
      await jobs.settle(reservation);
    }
  }

  /** With `retry: false`: waits for the slot that the job has taken in a leaky bucket. */
  async #awaitSlot(job: Job, delayMs: number): Promise<void> {
    const { jobs, timer } = this.#context;
    const { sleeper } = job.waiter;
    jobs.throwIfCancelled(job);

    // The job has left its wait queues, so from now on only a cancellation wakes it.
    sleeper.clearWakeUp();
    const stopListening = wakeOnAbort(job);
    await sleeper.sleep(timer, delayMs);
    stopListening?.();
  }
}

function validateArguments(work: unknown, options: ScheduleOptions): void {
  if (work !== undefined && typeof work !== "function") {
    throw requestError("work", "a function, or undefined before the options", work);
  }
  validateCallOptions("schedule", options);

  if (options.maxWait !== undefined && options.retry === false) {
    const expected =
      "left out with retry: false, where the queue of a leaky bucket bounds the wait";
    throw requestError("maxWait", expected, options.maxWait);
  }
}

/** Validates requests, and returns the name of each one's wait queue. */
function readQueueNames(requests: Requests): string[] {
  const names: string[] = [];
  const add = (request: CheckRequest) => {
    validateRequest(request);
    // The queue compares the costs of its jobs before the limiter has validated them.
    if (request.cost !== undefined) validateCost(request.cost);
    names.push(queueNameOf(request));
  };

  if (isList(requests)) {
    validateRequests(toRequestList(requests), add);
  } else {
    add(requests);
  }
  return names;
}

function readMaxWaitUs({ maxWait }: ScheduleOptions): number {
  if (isZeroDuration(maxWait)) return 0;
  return readDurationUs("maxWait", maxWait, Number.POSITIVE_INFINITY);
}

function readCloseTimeoutMs(options: CloseOptions): number {
  validateOptions("close", options, ["timeout"]);
  if (isZeroDuration(options.timeout)) return 0;
  return recordUs("timeout", options.timeout, CLOSE_TIMEOUT_MS) / 1_000;
}

/** Returns a function that removes the listener, if the job has a signal. */
function wakeOnAbort({ options, waiter }: Job): (() => void) | undefined {
  return options.signal && onAbort(options.signal, () => waiter.sleeper.wake());
}

function combineSignals(ofCaller: AbortSignal | undefined, lost: AbortSignal): AbortSignal {
  return ofCaller === undefined ? lost : AbortSignal.any([ofCaller, lost]);
}
