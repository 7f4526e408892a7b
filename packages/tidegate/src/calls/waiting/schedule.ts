// Waits for a turn, runs the work and settles. The client of the service has the same calls, and shares this code.

import { findDeniedIndex } from "../../decisions/combine.ts";
import { createBlocked, type Decision } from "../../decisions/decision.ts";
import type {
  CheckRequest,
  CloseOptions,
  Held,
  Limiter,
  Requests,
  Reservation,
  ScheduleOptions,
  Work,
} from "../../limiter.ts";
import { isZeroDuration } from "../../options/duration.ts";
import { validateOptions } from "../../options/options.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import { countedKey } from "../../policy/counted-key.ts";
import { recordUs } from "../../policy/policy.ts";
import {
  isList,
  MAX_KEEP_MS,
  type ReserveHints,
  requestError,
  requestsOf,
  toRequestList,
  validateCallOptions,
  validateCost,
  validateRequest,
  validateRequests,
  type WaiterHint,
} from "../../policy/request.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Warning } from "../../ports/telemetry.ts";
import type { Timer } from "../../ports/timer.ts";
import { onAbort } from "../abort.ts";
import { type Reservations, readTtl } from "../reservations/reservations.ts";
import { keepsWaiting } from "./keeps-waiting.ts";
import { type Job, OpenJobs } from "./open-jobs.ts";
import { keyOfQueue, queueNameOf } from "./queue-name.ts";
import { QueuePositions, WaiterPosition } from "./queue-positions.ts";
import type { Reply } from "./send-window.ts";
import { Waiter, WaitQueues } from "./wait-queues.ts";

type ScheduleCalls = Reservations & Pick<Limiter, "describe">;

export interface ScheduleTime {
  readonly timer: Timer;
  readonly clock: Clock;
}

/** The longest pause under a leaky bucket. Its rate may be raised elsewhere, as in the service. */
const PACED_PAUSE_MS = 1_000;

/** Requests that wait in one limiter. Each takes about 2 kB. */
const MAX_WAITERS = 50_000;

/** In a Worker: the interval of a waiter's heartbeat, and the silence after which its request counts as cancelled. */
const HEARTBEAT_MS = 1_000;
const CANCELLED_US = 3_000_000;

/** Half of the time that Docker allows between SIGTERM and SIGKILL. */
const CLOSE_TIMEOUT_MS = 5_000;

/**
 * schedule() is a loop over `reserve`. Each key has a FIFO wait queue in this limiter. While the limits have room,
 * several of its waiters ask the store at once (send-window.ts). After a denial, only the first one does. It sleeps
 * for `retryAfterMs`, 10 s at most, or until a settlement in this limiter wakes it, and it polls for permits that other
 * limiters hold. Between limiters, the store records the oldest waiter of each key, and younger ones yield to it
 * (queue-positions.ts). A job takes nothing until it can start: the store denies a waiter until its slot in a leaky
 * bucket is due.
 *
 * For example, jobs A, B and C arrive under a concurrency limit of 1. A gets the permit and runs, and keeps extending
 * its reservation. B is denied and sleeps, and C waits behind B without a call. A's settlement wakes B, which reserves
 * and runs. If C's `maxWait` ends before its turn, it gets B's denial and has taken nothing; if B has no answer yet, C
 * asks once itself. Under a rate, B's denial also shows whether C's turn can come in time (forecast.ts).
 */
export class JobScheduler {
  readonly #timer: Timer;
  readonly #clock: Clock;
  readonly #queues = new WaitQueues();
  readonly #jobs: OpenJobs;
  readonly #calls: ScheduleCalls;
  readonly #positions = new QueuePositions();
  readonly #isShared: boolean;
  readonly #closeListeners = new Set<() => void>();
  #arrivals = 0;
  #closed: Promise<void> | undefined;

  /** @param isShared whether other limiters share the counts. */
  constructor(
    calls: ScheduleCalls,
    { timer, clock }: ScheduleTime,
    { isShared }: { isShared: boolean },
  ) {
    this.#isShared = isShared;
    this.#timer = timer;
    this.#clock = clock;
    this.#jobs = new OpenJobs(calls, timer);
    this.#calls = calls;
  }

  /** See Limiter.schedule(). The hints apply with `retry: false`. */
  async schedule(
    requests: Requests,
    work?: Work<unknown>,
    options: ScheduleOptions = {},
    hints?: ReserveHints,
  ) {
    if (work !== undefined && typeof work !== "function")
      throw requestError("work", "a function, or undefined before the options", work);
    validateCallOptions("schedule", options);
    const { maxWait } = options;
    if (maxWait !== undefined && options.retry === false)
      throw requestError(
        "maxWait",
        "left out with retry: false, where the queue of a leaky bucket bounds the wait",
        maxWait,
      );
    const waiter = new Waiter(namesOf(requests), this.#arrivals++);
    const waitUs = isZeroDuration(maxWait)
      ? 0
      : readTtl(maxWait, Number.POSITIVE_INFINITY, "maxWait");
    waiter.sinceUs = this.#clock.now();
    waiter.untilUs = waiter.sinceUs + waitUs;
    waiter.requests = toRequestList(requests);
    waiter.isList = isList(requests);
    waiter.ttl = options.ttl;
    const job = { requests, options, waiter, lost: new AbortController() };
    this.#jobs.throwIfCancelled(job);
    this.#jobs.enter();
    try {
      const decision = await this.#wait(job, hints);
      return decision.allowed ? await this.#run(job, decision as Reservation, work) : decision;
    } finally {
      this.#jobs.leave();
    }
  }

  /** Finds a turn, and then leaves the wait queues. */
  #wait(job: Job, hints?: ReserveHints): Promise<Decision> {
    const { waiter } = job;
    const { signal } = job.options;
    const forget = signal && onAbort(signal, waiter.wake);
    let stopBeat: (() => void) | undefined;
    // A Worker ends a request that has no timer of its own as "hung", and cancels a request without telling its code.
    const beat = () => {
      waiter.wake.aliveUs = this.#clock.now();
      for (;;) {
        const ahead = this.#queues.ahead(waiter);
        if (!ahead || waiter.wake.aliveUs - ahead.wake.aliveUs! < CANCELLED_US) break;
        this.#queues.leave(ahead);
      }
      stopBeat = this.#timer.after(HEARTBEAT_MS, beat);
    };
    if (IS_WORKER) beat();
    return this.#findTurn(job, hints).finally(() => {
      stopBeat?.();
      forget?.();
      this.#queues.leave(waiter);
      this.#queues.releasePositions(waiter);
    });
  }

  async #run(job: Job, reservation: Reservation, work: Work<unknown> | undefined) {
    const { waiter, options } = job;
    const { signal } = options;
    const step = options.retry === false ? 0 : Math.sign(reservation.permitTtlMs);
    this.#jobs.keep(job, reservation);
    this.#positions.count(waiter.names, step);
    try {
      if (reservation.delayMs > 0) await this.#delay(job, reservation.delayMs);
      this.#jobs.throwIfCancelled(job);
      job.hasStarted = true;
      const { signal: lost } = job.lost;
      const value = await work?.(
        reservation,
        signal === undefined ? lost : AbortSignal.any([signal, lost]),
      );
      return { ...reservation, value };
    } finally {
      this.#positions.count(waiter.names, -step);
      // The next job then asks right behind the settlement, in the same round trip.
      if (step > 0) this.#queues.wake(waiter.names.map(keyOfQueue));
      await this.#jobs.settle(reservation);
    }
  }

  /** With `retry: false`: waits for the slot that the job has taken in a leaky bucket. */
  async #delay(job: Job, ms: number): Promise<void> {
    const { waiter, options } = job;
    this.#jobs.throwIfCancelled(job);
    // The job has left its wait queues, so only a cancellation wakes it.
    waiter.isWoken = false;
    const forget = options.signal && onAbort(options.signal, waiter.wake);
    await waiter.pause(this.#timer, ms);
    forget?.();
  }

  /** Call it when a settlement begins, and use its result. A waiter may need the units or permits. */
  settling<Result>(held: Held, result: Promise<Result>): Promise<Result> {
    this.#jobs.settling(held, result);
    if (this.#queues.size === 0) return result;
    return result.then((value) => {
      this.#queues.wake(namesOf(requestsOf(held)).map(keyOfQueue));
      return value;
    });
  }

  /** Lets the first waiter of each "policy:key" ask again; by default, of all keys. */
  wake(names?: readonly string[]): void {
    this.#queues.wake(names);
  }

  /** See Limiter.close(). `closeCalls` runs once: after the last job, or at once if there is none. */
  async close(
    options: CloseOptions,
    warn: (warning: Warning) => void,
    closeCalls: () => Promise<void>,
  ): Promise<void> {
    validateOptions("close", options, ["timeout"]);
    const timeout = options.timeout;
    const timeoutMs = isZeroDuration(timeout)
      ? 0
      : recordUs("timeout", timeout, CLOSE_TIMEOUT_MS) / 1_000;
    this.#closed ??= this.#jobs.drain(timeoutMs, warn)?.then(closeCalls) ?? closeCalls();
    this.#queues.wake();
    for (const listener of this.#closeListeners) listener();
    await this.#closed;
  }

  readonly onClose = (listener: () => void): (() => void) => {
    if (this.#closed === undefined) this.#closeListeners.add(listener);
    else listener();
    return () => this.#closeListeners.delete(listener);
  };

  /** Returns a reservation, or a denial. */
  async #findTurn(job: Job, hints?: ReserveHints): Promise<Decision> {
    const { waiter, options } = job;
    const queues = this.#queues;
    if (options.retry === false) return this.#reserve(job, hints);
    const isFull = queues.size >= MAX_WAITERS;
    if (isFull && queues.ahead(waiter)) return overloaded(job.requests);
    let position: WaiterPosition | undefined;
    let deniedUs: number | undefined;
    let waitsFor: string | undefined;
    for (let lastName = ""; ; ) {
      const mayWait = !isFull && (await this.#awaitSendTime(job));
      if (!mayWait) {
        // If the queue waits only for an answer of the store, the limits may have room for this request too.
        const denial = waiter.late?.denial ?? waiter.queue?.denial;
        if (denial !== undefined) return this.#giveUp(job, denial);
        queues.leave(waiter);
      }
      waiter.isWoken = false;
      const msSince = (us: number) => (this.#clock.now() - us) / 1_000;
      const deniedMs = deniedUs === undefined ? undefined : msSince(deniedUs);
      const leftMs = mayWait ? this.#leftMs(job) : 0;
      const hint = {
        id: "",
        keepMs: [],
        waitedMs: msSince(waiter.sinceUs),
        deniedMs,
        waitsFor,
        leftMs: Number.isFinite(leftMs) ? leftMs : undefined,
      };
      if (this.#isShared || queues.hasRivals(waiter))
        position ??= new WaiterPosition(waiter, this.#positions);

      const reply = await this.#ask(job, position?.complete(hint, leftMs, queues) ?? hint);
      if (reply === undefined) continue;
      const { askedUs, answeredUs } = reply;
      const { room, restMs = 0, stepUnits, stepUs, ...decision } = reply.answer;
      if (decision.allowed) {
        queues.timeNextCall(waiter, reply);
        return decision;
      }
      if (!keepsWaiting(decision, hint)) {
        queues.shareDenial(waiter, decision, askedUs);
        return decision;
      }
      const index = findDeniedIndex(decision);
      const algorithm = this.#findDenyingAlgorithm(waiter.requests[index]!, decision);
      const name = waiter.names[index]!;
      queues.join(waiter, name);
      const ownDenial = decision.parts?.[index] ?? decision;
      queues.recordDenial(waiter, ownDenial, { stepUnits, stepUs }, askedUs);
      if (name !== lastName) queues.keepPositions(waiter, this.#timer);
      lastName = name;
      waitsFor = decision.limitName;
      this.#jobs.throwIfCancelled(job);
      deniedUs ??= answeredUs;
      // Without other limiters, each release wakes the waiter. A reset or a raised limit may end a long wait early.
      const pauseMs =
        (algorithm === "concurrency"
          ? position?.poll(decision, hint, name)
          : position?.sleep(decision, hint)) ?? decision.retryAfterMs!;
      const maxMs = algorithm === "leaky-bucket" ? PACED_PAUSE_MS : MAX_KEEP_MS;
      const timedMs = Math.min(pauseMs, queues.timeNextCall(waiter, reply));
      const ms = Math.min(Math.max(timedMs, restMs), maxMs, this.#leftMs(job));
      await waiter.pause(this.#timer, Math.max(Math.ceil(ms), 1));
      if (waiter.names.length > 1) waiter.addWait(name, msSince(answeredUs));
    }
  }

  /** Ends a job that is behind others with the denial of its queue, and reports that. */
  async #giveUp(job: Job, denial: Decision): Promise<Decision> {
    const { waiter } = job;
    const request = waiter.requests[waiter.names.indexOf(waiter.queue!.name)]!;
    this.#queues.leave(waiter);
    const turnMs = waiter.late
      ? Math.max(Math.ceil((waiter.late.turnUs - this.#clock.now()) / 1_000), 1)
      : denial.retryAfterMs!;
    const hint = { id: "-", waitedMs: 0, keepMs: [], deniedBy: denial.limitName, turnMs };
    await this.#reserve({ ...job, requests: request }, { waiter: hint });
    return { ...toDenial(denial), retryAfterMs: turnMs };
  }

  /** Asks the limiter through the job's queue. See SendWindow.ask(). */
  #ask(job: Job, hint: WaiterHint): Promise<Reply | undefined> {
    const askedUs = this.#clock.now();
    return this.#queues.ask(job.waiter, askedUs, async () => {
      const answer = await this.#reserve(job, { waiter: hint });
      return { answer, askedUs, answeredUs: this.#clock.now() };
    });
  }

  #reserve(job: Job, hints?: ReserveHints) {
    const { signal, ttl } = job.options;
    this.#jobs.throwIfCancelled(job);
    return this.#calls.reserve(job.requests, signal ? { ttl, signal } : { ttl }, hints);
  }

  #leftMs({ waiter }: Job): number {
    return (waiter.untilUs - this.#clock.now()) / 1_000;
  }

  /** Returns the algorithm of the limit that has denied a request. */
  #findDenyingAlgorithm(request: CheckRequest, { limitName }: Decision) {
    try {
      const { limits } = this.#calls.describe(request.policy!, request.key, request);
      return limits.find(({ name }) => name === limitName)?.algorithm;
    } catch {
      // A client may not have the policy yet.
      return undefined;
    }
  }

  /** Waits until the earlier jobs of its keys let a job ask. Returns false if `maxWait` ends before. */
  async #awaitSendTime(job: Job): Promise<boolean> {
    const { waiter } = job;
    for (;;) {
      this.#jobs.throwIfCancelled(job);
      if (waiter.late) return false;

      const nowUs = this.#clock.now();
      const behindMs = (this.#queues.lineUp(waiter, nowUs) - nowUs) / 1_000;
      const waitMs = this.#queues.ahead(waiter) ? behindMs : this.#queues.holdMs(waiter, nowUs);
      const ms = Math.min(waitMs, this.#leftMs(job));
      if (ms <= 0) return behindMs === 0;

      await waiter.pause(this.#timer, Number.isFinite(ms) ? Math.ceil(ms) : undefined);
    }
  }
}

/** Returns the name of each request's queue. */
function namesOf(requests: Requests): string[] {
  const names: string[] = [];
  const add = (request: CheckRequest) => {
    validateRequest(request);
    // The queue compares the costs of its jobs, before the limiter has seen them.
    if (request.cost !== undefined) validateCost(request.cost);
    names.push(queueNameOf(request));
  };
  if (isList(requests)) validateRequests(toRequestList(requests), add);
  else add(requests);
  return names;
}

function overloaded(requests: Requests): Decision {
  const { policy = "", key } = toRequestList(requests)[0]!;
  return {
    ...createBlocked(policy, countedKey(key), { retryMs: 1_000, leftMs: 1_000 }),
    limitName: "schedule",
    source: "overload",
  };
}

/** Returns a denial with the numbers of a decision, and nothing else of it. */
function toDenial(decision: Decision): Decision {
  const { policy, key, limitName, limit, remaining, retryAfterMs, resetAfterMs, source } = decision;
  return {
    ...createBlocked(policy, key, { retryMs: 0, leftMs: 0 }),
    limitName,
    limit,
    remaining,
    retryAfterMs,
    resetAfterMs,
    source,
    ...(decision.onlyHeld && { onlyHeld: true }),
  };
}
