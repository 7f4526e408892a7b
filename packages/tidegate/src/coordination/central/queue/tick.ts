// The calls to a store that began in one tick of the event loop. They share a timer, which is cheaper than a timer for
// each, and they count as one result for their circuit breaker.
//
// A call that has no answer at its timeout does not always fail, because the store may only be busy. It may then wait
// until a later deadline:
//
//   start ── "in time" ──► timeout ── "overdue" ──► last fifth ── "late" ──► deadline
//
//                      the store is silent          the store is busy
//   at the timeout     outage, but a batch waits    the call waits, unless it is lost
//   at the deadline    outage                       overload
//
// After an outage, the policy's `onStoreFailure` decides a check. After overload, the check is denied. If calls may not
// queue for longer than their timeout, the timeout is the deadline. docs/design/overload.md has the reasons.

import { OVERLOADED, reasonOf } from "../../../errors.ts";
import { STEPS } from "../../../ports/timer.ts";
import { busyAnswersOf, isBusySince, type TickContext } from "./tick-context.ts";

/** More calls than this in one tick are a batch, such as a job that checks all its recipients. */
const BATCH_CALLS = 500;

interface TickCall {
  /** Whether it has waited in the queue, or still does. */
  readonly hasQueued: boolean;
  giveUp(error: Error): void;
}

export class Tick {
  /** In microseconds. */
  readonly startedAt: number;
  /** The time from the start to the deadline. */
  readonly maxWaitMs: number;
  readonly #context: TickContext;
  /** A finished call is replaced by undefined, so that it can be garbage-collected while the others wait. */
  readonly #calls: (TickCall | undefined)[] = [];
  #openCalls = 0;
  #phase: "in time" | "overdue" | "late" = "in time";
  #cancelTimer: (() => void) | undefined;
  /** The load's count at the start, or at the last silence. The store is busy if the count has risen since. */
  #busyAnswers: number;
  /** The circuit's generation when a call was last sent; undefined once that attempt has a result. */
  #attemptGeneration: number | undefined;

  constructor(context: TickContext, maxWaitMs: number) {
    this.#context = context;
    this.startedAt = context.clock.now();
    this.maxWaitMs = maxWaitMs;
    this.#busyAnswers = busyAnswersOf(context.load);
    this.beginAttempt();
  }

  /** Returns the index for remove(). */
  add(call: TickCall): number {
    this.#openCalls += 1;
    return this.#calls.push(call) - 1;
  }

  remove(index: number): void {
    this.#calls[index] = undefined;
    this.#openCalls -= 1;

    if (this.#openCalls === 0) {
      this.#cancelTimer?.();
      this.#context.unwatch(this);
    }
  }

  // The timer

  /** Whether the calls have outlasted their timeout. */
  get isOverdue(): boolean {
    return this.#phase !== "in time" && !this.#endsAtTimeout;
  }

  /** Whether it is too late to send a call: the store might charge it, but could not answer before the deadline. */
  get isLate(): boolean {
    return this.#phase === "late";
  }

  get #endsAtTimeout(): boolean {
    return this.maxWaitMs === this.#context.timeoutMs;
  }

  startTimer(): void {
    if (this.#openCalls > 0) this.#awaitTimeout(1);
  }

  /** The timeout passes in steps, so that a pause of this process uses up only one of them. */
  #awaitTimeout(step: number): void {
    const { timer, scheduler, timeoutMs } = this.#context;
    // No timer is shorter than a millisecond.
    const steps = Math.min(STEPS, Math.ceil(timeoutMs));
    if (this.#endsAtTimeout && step === STEPS) this.#phase = "late";

    this.#cancelTimer = timer.after(timeoutMs / steps, () => {
      if (step < steps) {
        this.#awaitTimeout(step + 1);
      } else {
        // If this process was blocked, answers may have arrived already. Let it read them first.
        scheduler.afterTick(() => this.#onTimeout());
      }
    });
  }

  #onTimeout(): void {
    if (this.#endsAtTimeout) {
      this.#endAllCalls();
      return;
    }

    this.#endCallsThatCannotWait();
    if (this.#openCalls > 0) this.#awaitDeadline();
  }

  #awaitDeadline(): void {
    const { timer, scheduler, timeoutMs } = this.#context;
    this.#phase = "overdue";
    this.#context.watch(this);

    const leftMs = this.maxWaitMs - timeoutMs;
    const lateMs = Math.min(this.maxWaitMs / STEPS, leftMs);
    this.#cancelTimer = timer.after(leftMs - lateMs, () => {
      this.#phase = "late";
      this.#cancelTimer = timer.after(lateMs, () => scheduler.afterTick(() => this.#endAllCalls()));
    });
  }

  // Outage or overload

  /** Called if the store falls silent for a whole timeout while the calls are overdue. */
  onSilence(): void {
    this.#busyAnswers = busyAnswersOf(this.#context.load);
    this.#endCallsThatCannotWait();
  }

  /** The error for a call that has no time left. */
  get deadlineError(): Error {
    return this.#isStoreBusy ? OVERLOADED : this.#context.timeoutError();
  }

  /** A batch waits for an open circuit to close, for as long as it can still be sent. */
  get awaitsCircuit(): boolean {
    return this.#context.counter?.isOpen === true && this.#isBatch && !this.isLate;
  }

  #endCallsThatCannotWait(): void {
    for (const call of this.#calls) {
      if (call === undefined) continue;

      const mayWait = this.#isStoreBusy ? !this.#isLost(call) : this.#isBatch;
      if (!mayWait) call.giveUp(this.#context.timeoutError());
    }
  }

  #endAllCalls(): void {
    for (const call of this.#calls) call?.giveUp(this.deadlineError);
  }

  get #isBatch(): boolean {
    return this.#context.load !== undefined && this.#calls.length > BATCH_CALLS;
  }

  get #isStoreBusy(): boolean {
    return isBusySince(this.#context.load, this.#busyAnswers);
  }

  /** A call is lost if another has overtaken it: the store has answered a call that was sent over a step later. */
  #isLost({ hasQueued }: TickCall): boolean {
    const { load, timeoutMs } = this.#context;
    // A call that has queued was in flight for less than its timeout, and a pool of connections answers in any order.
    // A call that waits for a lock is not lost either.
    if (hasQueued || load === undefined || load.isContended) return false;

    const stepUs = (1_000 * timeoutMs) / STEPS;
    return load.answeredUpTo - this.startedAt > stepUs;
  }

  // Results

  /** Call it when a call is sent. Only the first result after that counts for the circuit. */
  beginAttempt(): void {
    this.#attemptGeneration = this.#context.counter?.generation;
  }

  /** @param failure undefined if the store has answered. */
  endAttempt(sentAt: number, failure: Error | undefined): void {
    const generation = this.#attemptGeneration;
    if (generation === undefined) return;
    this.#attemptGeneration = undefined;

    const { counter } = this.#context;
    if (failure === undefined) counter?.succeeded?.(generation, sentAt);
    else counter?.failed(generation, reasonOf(failure));
  }

  reportError(error: Error): void {
    if (error === OVERLOADED) this.#context.load?.shed();
    else this.#context.counter?.report?.(error);
  }

  reportLateError(error: Error): void {
    this.#context.counter?.reportLateError?.(error);
  }

  reportLateAnswer(sentAt: number): void {
    this.#context.counter?.answeredLate?.(sentAt);
  }
}
