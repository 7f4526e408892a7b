// A cohort is the calls to a store that began in one tick of the event loop, and have the same deadline. They share a
// timer, which is cheaper than a timer for each, and they count as one result for their circuit breaker.
//
// A call that has no answer at its timeout does not always fail, because the store may only be busy. It may then wait
// until a later deadline. This file decides which calls may wait, and with which error the others end:
//
//                      the store is silent          the store is busy
//   at the timeout     outage, but a batch waits    the call waits, unless it is lost
//   at the deadline    outage                       overload
//
// A *batch* is a cohort with hundreds of calls. A call is *lost* if the store has answered a much later one.
// After an outage, the policy's `onStoreFailure` decides a check. After overload, the check is denied.
// docs/design/outages.md has the reasons.

import { OVERLOADED, reasonOf } from "../../../errors.ts";
import { STEPS } from "../../../ports/timer.ts";
import {
  type Breaker,
  busyAnswersOf,
  isBusySince,
  type Load,
  type Timing,
} from "./cohort-context.ts";
import { CohortTimer, type TimerListener } from "./cohort-timer.ts";
import type { SilenceListener, SilenceWatch } from "./silence-watch.ts";

/** More calls than this in one cohort are a batch, such as a job that checks all its recipients. */
const BATCH_CALLS = 500;

/** All cohorts with the same timeout and server share one context. */
export interface CohortContext extends Timing {
  readonly timeoutMs: number;
  /** Undefined if the calls pass through no queue. */
  readonly load: Load | undefined;
  readonly breaker: Partial<Breaker>;
  readonly silenceWatch: SilenceWatch;
  /** Returns the error that stands for an outage. */
  timeoutError(): Error;
}

interface CohortCall {
  /** Whether it has waited in the queue, or still does. */
  readonly hasQueued: boolean;
  giveUp(error: Error): void;
}

export class Cohort implements TimerListener, SilenceListener {
  /** In microseconds. */
  readonly startedAt: number;
  readonly #context: CohortContext;
  readonly #timer: CohortTimer;
  /** A finished call is replaced by undefined, so that it can be garbage-collected while the others wait. */
  readonly #calls: (CohortCall | undefined)[] = [];
  #unfinishedCalls = 0;
  /** The store's answers at full load, as counted at the start or the last silence. It is busy if more have come. */
  #busyAnswersBefore: number;
  /** How often the circuit had opened when a call was last sent; undefined once that attempt has a result. */
  #attemptGeneration: number | undefined;

  constructor(context: CohortContext, maxWaitMs: number) {
    this.#context = context;
    this.startedAt = context.clock.now();
    this.#timer = new CohortTimer(context, maxWaitMs, this);
    this.#busyAnswersBefore = busyAnswersOf(context.load);
    this.beginAttempt();
  }

  /** Returns the index for remove(). */
  add(call: CohortCall): number {
    this.#unfinishedCalls += 1;
    return this.#calls.push(call) - 1;
  }

  remove(index: number): void {
    this.#calls[index] = undefined;
    this.#unfinishedCalls -= 1;

    if (this.#unfinishedCalls === 0) {
      this.#timer.cancel();
      this.#context.silenceWatch.delete(this);
    }
  }

  startTimer(): void {
    if (this.#unfinishedCalls > 0) this.#timer.start();
  }

  /** The time from the start to the deadline. */
  get maxWaitMs(): number {
    return this.#timer.maxWaitMs;
  }

  /** Whether the calls are waiting beyond their timeout. */
  get isOverdue(): boolean {
    return this.#timer.isOverdue;
  }

  /** Whether the store could no longer answer a call before the deadline. */
  get isTooLateToSend(): boolean {
    return this.#timer.isTooLateToSend;
  }

  // Outage or overload

  onTimeout(): void {
    this.#endCallsThatCannotWait();
    if (this.#unfinishedCalls === 0) return;

    this.#context.silenceWatch.add(this);
    this.#timer.extendToDeadline();
  }

  /** The store has stopped answering. Its earlier answers no longer show that it is busy, so judge the calls again. */
  onSilence(): void {
    this.#busyAnswersBefore = busyAnswersOf(this.#context.load);
    this.#endCallsThatCannotWait();
  }

  onDeadline(): void {
    for (const call of this.#calls) call?.giveUp(this.deadlineError);
  }

  /** The error for a call that has no time left. */
  get deadlineError(): Error {
    return this.#isStoreBusy ? OVERLOADED : this.#context.timeoutError();
  }

  /** A batch waits for an open circuit to close, for as long as it can still be sent. */
  get awaitsCircuit(): boolean {
    return this.#context.breaker.isOpen === true && this.#isBatch && !this.isTooLateToSend;
  }

  #endCallsThatCannotWait(): void {
    for (const call of this.#calls) {
      if (call === undefined) continue;

      const mayWait = this.#isStoreBusy ? !this.#isLost(call) : this.#isBatch;
      if (!mayWait) call.giveUp(this.#context.timeoutError());
    }
  }

  get #isBatch(): boolean {
    return this.#context.load !== undefined && this.#calls.length > BATCH_CALLS;
  }

  get #isStoreBusy(): boolean {
    return isBusySince(this.#context.load, this.#busyAnswersBefore);
  }

  /**
   * A call is lost if a much later one has overtaken it. With a timeout of 50 ms, that is the case once the store has
   * answered a call that was sent more than 10 ms after it.
   */
  #isLost({ hasQueued }: CohortCall): boolean {
    const { load, timeoutMs } = this.#context;
    // A call that has queued was in flight for less than its timeout, and a pool of connections answers in any order.
    // A call that waits for a lock is not lost either.
    if (hasQueued || load === undefined || load.isContended) return false;

    const toleranceUs = (1_000 * timeoutMs) / STEPS;
    return load.answeredUpTo - this.startedAt > toleranceUs;
  }

  // Evidence for the operator. Each call reports its own, and none of it opens the circuit.

  recordError(error: Error): void {
    const { load, breaker } = this.#context;
    if (error === OVERLOADED) load?.shed();
    else breaker.diagnosis?.recordError(error);
  }

  recordLateAnswer(sentAt: number): void {
    this.#context.breaker.diagnosis?.recordLateAnswer(sentAt);
  }

  recordLateError(error: Error): void {
    this.#context.breaker.diagnosis?.recordLateError(error);
  }

  // Calls that are sent together are one attempt, and only its first result counts for the circuit. A store that
  // answers some of them in time is not down: it only has more work than it can do.

  beginAttempt(): void {
    this.#attemptGeneration = this.#context.breaker.generation;
  }

  countSuccess(sentAt: number): void {
    const generation = this.#endAttempt();
    if (generation !== undefined) this.#context.breaker.countSuccess?.(generation, sentAt);
  }

  countFailure(error: Error): void {
    const generation = this.#endAttempt();
    if (generation !== undefined) this.#context.breaker.countFailure?.(generation, reasonOf(error));
  }

  #endAttempt(): number | undefined {
    const generation = this.#attemptGeneration;
    this.#attemptGeneration = undefined;
    return generation;
  }
}
