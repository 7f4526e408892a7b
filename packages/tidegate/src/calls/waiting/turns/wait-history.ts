// Remembers the denials of one job in schedule(), and derives two things from them: the hint with which its next call
// describes the wait to the store, and the pause before that call.
//
// A job has competitors if other processes or wait queues use one of its keys. Only then does it poll (polling.ts), and
// ask the store to keep its "position": the record that it is the key's oldest waiter.

import type { Decision } from "../../../decisions/decision.ts";
import type { WaiterHint } from "../../../policy/hints.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Timer } from "../../../ports/timer.ts";
import { KeptPositions } from "../queues/kept-positions.ts";
import { timeLeftMs, type Waiter } from "../queues/wait-queue.ts";
import type { WaitQueues } from "../queues/wait-queues.ts";
import type { PermitHolders } from "./permit-holders.ts";
import {
  FIRST_POLL,
  type Poll,
  pollForHeldUnits,
  pollForOwnPermit,
  pollForPermit,
  pollForUnits,
} from "./polling.ts";

/** Shared by all jobs of one limiter. */
export interface WaitContext {
  readonly timer: Timer;
  readonly clock: Clock;
  readonly queues: WaitQueues;
  readonly permitHolders: PermitHolders;
  /** Whether other limiters share the counts. */
  readonly isShared: boolean;
  /** Returns the id under which stores record this limiter's waiters. */
  readonly limiterId: () => string;
}

interface Denials {
  readonly firstAtUs: number;
  /** The queue and the limit of the last one. */
  readonly queueName: string;
  readonly limitName: string;
}

export class WaitHistory {
  readonly #context: WaitContext;
  readonly #waiter: Waiter;
  /** Undefined before the first denial. */
  #denials: Denials | undefined;
  /** The current pause, and the next one. Undefined until the job has competitors. */
  #poll: Poll | undefined;
  /** Its places in the local queues that it has left. Undefined until a job with several keys has had to wait. */
  #keptPositions: KeptPositions | undefined;

  constructor(context: WaitContext, waiter: Waiter) {
    this.#context = context;
    this.#waiter = waiter;
  }

  /** Returns the hint for the job's next call. After its last try, the job gives up whatever its `maxWait` is. */
  createHint({ isLastTry }: { isLastTry: boolean }): WaiterHint {
    const { queues, clock, isShared, limiterId } = this.#context;
    const waiter = this.#waiter;

    const deniedMs = this.#denials && this.#msSince(this.#denials.firstAtUs);
    const leftMs = isLastTry ? 0 : timeLeftMs(waiter, clock);
    const withoutPosition = {
      id: "",
      keepMs: [],
      waitedMs: this.#msSince(waiter.sinceUs),
      deniedMs,
      waitsFor: this.#denials?.limitName,
      leftMs: Number.isFinite(leftMs) ? leftMs : undefined,
    };

    const hasCompetitors = isShared || queues.hasRivalQueue(waiter);
    if (hasCompetitors) this.#poll ??= FIRST_POLL;
    if (this.#poll === undefined) return withoutPosition;

    const pauseMs = Math.max(Math.min(this.#poll.nextPauseMs, leftMs), 0);
    return { ...withoutPosition, id: limiterId(), keepMs: this.#listKeepTimes(pauseMs) };
  }

  /** Records a denial, after which the job has joined this queue. */
  recordDenial(queueName: string, limitName: string, atUs: number): void {
    const hasMoved = queueName !== this.#denials?.queueName;
    if (hasMoved) this.#keptPositions?.renew(this.#context.timer);

    this.#denials = { firstAtUs: this.#denials?.firstAtUs ?? atUs, queueName, limitName };
  }

  /** Records that the job has slept in a queue from `sinceUs` until now. That matters only if it has several keys. */
  recordSleep(queueName: string, sinceUs: number): void {
    if (this.#waiter.queueNames.length === 1) return;

    this.#keptPositions ??= new KeptPositions(this.#waiter, this.#context.queues);
    this.#keptPositions.addWait(queueName, this.#msSince(sinceUs));
  }

  /** Plans the pause after a denial for lack of units, and returns its milliseconds. */
  planPauseForUnits(denial: Decision, hint: WaiterHint): number {
    if (this.#poll === undefined) return denial.retryAfterMs!;

    this.#poll = denial.onlyHeld
      ? pollForHeldUnits(denial, hint)
      : pollForUnits(denial, this.#poll, this.#waiter.requests);
    return this.#poll.pauseMs;
  }

  /** Plans the pause after a denial by a concurrency limit of this queue's key, and returns its milliseconds. */
  planPauseForPermit(denial: Decision, hint: WaiterHint, queueName: string): number {
    if (this.#poll === undefined) return denial.retryAfterMs!;

    const holdsAllPermits = this.#context.permitHolders.count(queueName) >= denial.limit;
    this.#poll = holdsAllPermits ? pollForOwnPermit(denial, hint) : pollForPermit(denial, hint);
    return this.#poll.pauseMs;
  }

  /** Gives up the job's places in the local queues that it has left. */
  releasePositions(): void {
    this.#keptPositions?.release();
  }

  /** Returns for each request how long the store should keep the job's position at its key. */
  #listKeepTimes(pauseMs: number): number[] {
    const { queueNames, queue } = this.#waiter;

    // Before its first denial, it is unknown which of several keys the job has to wait for.
    const isKeyKnown = this.#denials !== undefined || queueNames.length === 1;
    if (!isKeyKnown) return queueNames.map(() => 0);

    return queueNames.map((name) => {
      if (name === queue?.name) return pauseMs;

      // At its other keys, the job may hold up others only for as long as it has waited there itself.
      return Math.min(pauseMs, this.#keptPositions?.waitedAsHeadMs(name) ?? 0);
    });
  }

  #msSince(timeUs: number): number {
    return (this.#context.clock.now() - timeUs) / 1_000;
  }
}
