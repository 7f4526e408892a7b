// The wait of one job in schedule(): a loop over `reserve`, until the limits allow the job or its `maxWait` ends.
//
// In each round, the job waits until its queue lets it ask the store, and asks. After a denial it sleeps: for
// `retryAfterMs`, or until a settlement in this limiter wakes it. If other processes compete for the key, it polls
// instead (waiter-position.ts). The job takes nothing until it can start.

import { findDeniedIndex } from "../../decisions/combine.ts";
import { createBlocked, type Decision } from "../../decisions/decision.ts";
import type { CheckRequest, Limiter, Requests } from "../../limiter.ts";
import { countedKey } from "../../policy/counted-key.ts";
import { MAX_KEEP_MS, type ReserveHints, type WaiterHint } from "../../policy/hints.ts";
import { toRequestList } from "../../policy/request.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Timer } from "../../ports/timer.ts";
import type { Reservations } from "../reservations/reservations.ts";
import { keepsWaiting } from "./keeps-waiting.ts";
import { KeptPositions } from "./kept-positions.ts";
import type { Job, OpenJobs } from "./open-jobs.ts";
import type { Reply } from "./send-window.ts";
import type { WaitQueues } from "./wait-queues.ts";
import { WaiterPosition } from "./waiter-position.ts";

/** The maximum number of waiting jobs in one limiter. Each takes about 2 kB. */
const MAX_WAITERS = 50_000;

/** The longest pause under a leaky bucket. Its rate may be raised elsewhere, as in the service. */
const MAX_PACED_PAUSE_MS = 1_000;

/** Shared by all jobs of one limiter. */
export interface TurnContext {
  readonly calls: Reservations & Pick<Limiter, "describe">;
  readonly timer: Timer;
  readonly clock: Clock;
  readonly queues: WaitQueues;
  readonly jobs: OpenJobs;
  /** Whether other limiters share the counts. */
  readonly isShared: boolean;
  /** Returns the id under which stores record this limiter's waiters. */
  readonly limiterId: () => string;
}

/** The denials of a job so far. */
interface Denials {
  readonly firstAtUs: number;
  /** The queue and the limit of the last one. */
  readonly queueName: string;
  readonly limitName: string;
}

export class TurnSearch {
  readonly #context: TurnContext;
  readonly #job: Job;
  #denials: Denials | undefined;
  /** Only if other processes or queues compete for one of the job's keys. */
  #position: WaiterPosition | undefined;
  /** Only for a list that has had to wait. */
  #kept: KeptPositions | undefined;

  constructor(context: TurnContext, job: Job) {
    this.#context = context;
    this.#job = job;
  }

  /**
   * Returns a reservation, or the denial that ends the wait. Call leaveQueues() afterwards.
   * @param hints apply only with `retry: false`.
   */
  async run(hints?: ReserveHints): Promise<Decision> {
    const { queues, timer } = this.#context;
    const { waiter, options, requests } = this.#job;
    if (options.retry === false) return this.#reserve(requests, hints);

    // If too many jobs wait, this one may ask once, unless it would overtake another.
    const isFull = queues.size >= MAX_WAITERS;
    if (isFull && queues.findOlderHead(waiter)) return createOverloadDenial(requests);

    for (;;) {
      const mayWait = !isFull && (await this.#awaitSendTime());
      if (!mayWait) {
        const denial = waiter.late?.denial ?? waiter.queue?.denial;
        if (denial !== undefined) return this.#giveUp(denial);
        // Nobody ahead has been denied, so the limits may have room for this job too. It asks once, on its own.
        queues.leave(waiter);
      }

      waiter.sleeper.clearWakeUp();
      const hint = this.#createHint(mayWait);
      const reply = await this.#ask(hint);
      if (reply === undefined) continue;

      // The fields that we drop here are for the queue. The caller must not see them.
      const { room, restMs, stepUnits, stepUs, ...decision } = reply.answer;
      if (decision.allowed) {
        waiter.queue?.planNextCall(waiter, reply);
        return decision;
      }
      if (!keepsWaiting(decision, hint)) {
        waiter.queue?.shareDenial(waiter, decision, reply.askedUs);
        return decision;
      }

      await waiter.sleeper.sleep(timer, this.#handleDenial(decision, reply, hint));
      if (waiter.names.length > 1) this.#countWaitOfList(reply);
    }
  }

  leaveQueues(): void {
    this.#context.queues.leave(this.#job.waiter);
    this.#kept?.release();
  }

  /** Waits until the older jobs of its keys let the job ask. Returns false if its `maxWait` is too short for that. */
  async #awaitSendTime(): Promise<boolean> {
    const { queues, jobs, clock, timer } = this.#context;
    const { waiter } = this.#job;
    for (;;) {
      jobs.throwIfCancelled(this.#job);
      if (waiter.late) return false;

      const nowUs = clock.now();
      const behindOthersMs = (queues.lineUp(waiter, nowUs) - nowUs) / 1_000;
      const isOldest = queues.findOlderHead(waiter) === undefined;
      const waitMs = isOldest ? waiter.queue!.holdBackMs(nowUs) : behindOthersMs;
      const sleepMs = Math.min(waitMs, this.#leftMs());
      if (sleepMs <= 0) return behindOthersMs === 0;

      await waiter.sleeper.sleep(timer, Number.isFinite(sleepMs) ? Math.ceil(sleepMs) : undefined);
    }
  }

  /** Describes the job's wait to `reserve`. */
  #createHint(mayWait: boolean): WaiterHint {
    const { queues, isShared, limiterId } = this.#context;
    const { waiter } = this.#job;
    const deniedMs = this.#denials && this.#msSince(this.#denials.firstAtUs);
    const leftMs = mayWait ? this.#leftMs() : 0;
    const hint = {
      id: "",
      keepMs: [],
      waitedMs: this.#msSince(waiter.sinceUs),
      deniedMs,
      waitsFor: this.#denials?.limitName,
      leftMs: Number.isFinite(leftMs) ? leftMs : undefined,
    };

    if (isShared || queues.hasRivals(waiter)) {
      this.#position ??= new WaiterPosition(waiter);
    }
    if (this.#position === undefined) return hint;
    return { ...hint, id: limiterId(), keepMs: this.#position.keepMs(hint, leftMs, this.#kept) };
  }

  /** Returns undefined if the job must ask again; see SendWindow.ask(). */
  #ask(hint: WaiterHint): Promise<Reply | undefined> {
    const { queues, clock } = this.#context;
    const askedUs = clock.now();
    return queues.ask(this.#job.waiter, askedUs, async () => {
      const answer = await this.#reserve(this.#job.requests, { waiter: hint });
      return { answer, askedUs, answeredUs: clock.now() };
    });
  }

  /** Moves the job to the queue of the key that has denied it, and returns the milliseconds to sleep. */
  #handleDenial(denial: Decision, reply: Reply, hint: WaiterHint): number {
    const { queues, jobs, timer } = this.#context;
    const { waiter } = this.#job;
    const { restMs = 0, stepUnits, stepUs } = reply.answer;
    const index = findDeniedIndex(denial);
    const queueName = waiter.names[index]!;
    const algorithm = this.#findDenyingAlgorithm(waiter.requests[index]!, denial);

    const queue = queues.join(waiter, queueName);
    const denialOfKey = denial.parts?.[index] ?? denial;
    queue.recordDenial(waiter, denialOfKey, { stepUnits, stepUs }, reply.askedUs);
    if (queueName !== this.#denials?.queueName) this.#kept?.renew(timer);

    const firstAtUs = this.#denials?.firstAtUs ?? reply.answeredUs;
    this.#denials = { firstAtUs, queueName, limitName: denial.limitName };
    jobs.throwIfCancelled(this.#job);

    // A job without competitors has no position, and need not poll: each release in this limiter wakes it.
    const pollMs =
      algorithm === "concurrency"
        ? this.#position?.planPauseForPermit(denial, hint, jobs.countPermitHolders(queueName))
        : this.#position?.planPauseForUnits(denial, hint);
    const dueMs = Math.min(pollMs ?? denial.retryAfterMs!, queue.planNextCall(waiter, reply));

    // Even an exact wait is bounded, because a reset or a raised limit may end it early.
    const maxMs = algorithm === "leaky-bucket" ? MAX_PACED_PAUSE_MS : MAX_KEEP_MS;
    const sleepMs = Math.min(Math.max(dueMs, restMs), maxMs, this.#leftMs());
    return Math.max(Math.ceil(sleepMs), 1);
  }

  #countWaitOfList({ answeredUs }: Reply): void {
    this.#kept ??= new KeptPositions(this.#job.waiter, this.#context.queues);
    this.#kept.addWait(this.#denials!.queueName, this.#msSince(answeredUs));
  }

  /** Ends a job that is behind others, with the denial of its queue. */
  async #giveUp(denial: Decision): Promise<Decision> {
    const { queues, clock } = this.#context;
    const { waiter } = this.#job;
    const request = waiter.requests[waiter.names.indexOf(waiter.queue!.name)]!;
    queues.leave(waiter);

    const turnMs = waiter.late
      ? Math.max(Math.ceil((waiter.late.turnUs - clock.now()) / 1_000), 1)
      : denial.retryAfterMs!;

    // With `deniedBy`, the call takes nothing. It only reports the denial to the telemetry.
    const hint = { id: "-", waitedMs: 0, keepMs: [], deniedBy: denial.limitName, turnMs };
    await this.#reserve(request, { waiter: hint });
    return copyDenial(denial, turnMs);
  }

  #reserve(requests: Requests, hints?: ReserveHints) {
    const { calls, jobs } = this.#context;
    const { signal, ttl } = this.#job.options;
    jobs.throwIfCancelled(this.#job);
    return calls.reserve(requests, signal ? { ttl, signal } : { ttl }, hints);
  }

  #findDenyingAlgorithm(request: CheckRequest, { limitName }: Decision) {
    try {
      const { limits } = this.#context.calls.describe(request.policy!, request.key, request);
      return limits.find(({ name }) => name === limitName)?.algorithm;
    } catch {
      // A client of the service may not have the policy yet.
      return undefined;
    }
  }

  /** Returns the rest of the job's `maxWait`. */
  #leftMs(): number {
    return (this.#job.waiter.untilUs - this.#context.clock.now()) / 1_000;
  }

  #msSince(timeUs: number): number {
    return (this.#context.clock.now() - timeUs) / 1_000;
  }
}

function createOverloadDenial(requests: Requests): Decision {
  const { policy = "", key } = toRequestList(requests)[0]!;
  return {
    ...createBlocked(policy, countedKey(key), { retryMs: 1_000, leftMs: 1_000 }),
    limitName: "schedule",
    source: "overload",
  };
}

/** Copies only the numbers of another job's denial. Its id, its requests and its crossed thresholds are its own. */
function copyDenial(denial: Decision, retryAfterMs: number): Decision {
  const { policy, key, limitName, limit, remaining, resetAfterMs, source } = denial;
  return {
    ...createBlocked(policy, key, { retryMs: 0, leftMs: 0 }),
    limitName,
    limit,
    remaining,
    retryAfterMs,
    resetAfterMs,
    source,
    ...(denial.onlyHeld && { onlyHeld: true }),
  };
}
