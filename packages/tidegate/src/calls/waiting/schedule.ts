// Limiter.schedule(): a job waits for its turn, runs its work, and settles its reservation. The client of the service
// shares this code.
//
// For example, jobs A, B and C arrive under a concurrency limit of 1. A gets the permit and runs, and keeps extending
// its reservation. B is denied and sleeps, and C waits behind B without a call to the store. A's settlement wakes B,
// which reserves and runs. If C's `maxWait` ends before its turn, it gets B's denial and has taken nothing.
//
// turn-search.ts has the wait of a job, run-job.ts runs it, and docs/design/calls.md has the reasons.

import type {
  CheckRequest,
  Held,
  Limiter,
  Requests,
  Reservation,
  ScheduleOptions,
  Work,
} from "../../limiter.ts";
import { isZeroDuration } from "../../options/duration.ts";
import { validateCallOptions } from "../../policy/call-options.ts";
import type { ReserveHints } from "../../policy/hints.ts";
import {
  isList,
  requestError,
  requestsOf,
  toRequestList,
  validateCost,
  validateRequest,
  validateRequests,
} from "../../policy/request.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Warning } from "../../ports/telemetry.ts";
import type { Timer } from "../../ports/timer.ts";
import { createSystemId } from "../../runtime/system.ts";
import { readDurationUs } from "../call-duration.ts";
import type { Job } from "./job.ts";
import { OpenJobs } from "./open-jobs.ts";
import { keyOfRequest, queueNameOf } from "./queues/queue-name.ts";
import { createWaiter } from "./queues/wait-queue.ts";
import { WaitQueues } from "./queues/wait-queues.ts";
import { runJob } from "./run-job.ts";
import { Sleeper } from "./sleeper.ts";
import { awaitTurn, type TurnContext } from "./turn-search.ts";
import { PermitHolders } from "./turns/permit-holders.ts";

export interface ScheduleTime {
  readonly timer: Timer;
  readonly clock: Clock;
}

export class JobScheduler {
  /** Everything that the jobs share, except for the calls of the limiter. */
  readonly #state: Omit<TurnContext, "calls">;
  #limiterId: string | undefined;

  /** @param isShared whether other limiters share the counts. */
  constructor({ timer, clock }: ScheduleTime, { isShared }: { isShared: boolean }) {
    this.#state = {
      timer,
      clock,
      isShared,
      queues: new WaitQueues(),
      jobs: new OpenJobs(),
      permitHolders: new PermitHolders(),
      limiterId: () => this.#getOrCreateLimiterId(),
    };
  }

  /** Returns Limiter.schedule(), which works through these calls. Their `settle` must use followSettlement(). */
  createSchedule(calls: TurnContext["calls"]): Limiter["schedule"] {
    return this.#schedule.bind(this, { ...this.#state, calls }) as Limiter["schedule"];
  }

  /**
   * Call it for each settlement of the limiter, as soon as that has begun. It may be that of a running job, and it may
   * free units or permits for the jobs that wait.
   * @returns the promise to use in place of `result`.
   */
  followSettlement<Result>(held: Held, result: Promise<Result>): Promise<Result> {
    const { jobs, queues } = this.#state;
    // The argument has not been validated, so it may be undefined.
    jobs.findReservation(held?.id)?.yieldToSettlement(result);
    if (queues.size === 0) return result;

    return result.then((value) => {
      queues.wake(toRequestList(requestsOf(held)).map(keyOfRequest));
      return value;
    });
  }

  /** Lets the first waiter of each "policy:key" ask again; by default, of all keys. */
  wake(keys?: readonly string[]): void {
    this.#state.queues.wake(keys);
  }

  /** For close(): lets no further job start, and waits for the running ones. Returns undefined if there are no jobs. */
  drain(timeoutMs: number, warn: (warning: Warning) => void): Promise<unknown> | undefined {
    return this.#state.jobs.drain(timeoutMs, warn);
  }

  /** With `retry: false`, our middlewares may add hints for the job's one call of `reserve`. */
  async #schedule(
    context: TurnContext,
    requests: Requests,
    work?: Work<unknown>,
    options: ScheduleOptions = {},
    hints?: ReserveHints,
  ) {
    validateArguments(work, options);
    const job = this.#createJob(requests, options);

    context.jobs.enter(job);
    try {
      const decision = await awaitTurn(context, job, hints);
      if (!decision.allowed) return decision;
      return await runJob(context, job, decision as Reservation, work);
    } finally {
      context.jobs.leave();
    }
  }

  /** The id is created on first use, because a Cloudflare Worker has no random numbers while it starts. */
  #getOrCreateLimiterId(): string {
    this.#limiterId ??= createSystemId();
    return this.#limiterId;
  }

  #createJob(requests: Requests, options: ScheduleOptions): Job {
    const queueNames = options.retry === false ? [] : validateAndNameQueues(requests);
    const maxWaitUs = readMaxWaitUs(options);
    const nowUs = this.#state.clock.now();
    const waiter = createWaiter({
      arrival: this.#state.queues.countArrival(),
      requests: toRequestList(requests),
      queueNames,
      isList: isList(requests),
      ttl: options.ttl,
      sinceUs: nowUs,
      untilUs: nowUs + maxWaitUs,
      sleeper: new Sleeper(),
    });
    return { requests, options, waiter, lost: new AbortController() };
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
function validateAndNameQueues(requests: Requests): string[] {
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
