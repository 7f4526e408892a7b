// The calls that began in one tick of the event loop. They share a timer, which is cheaper than a timer for each, and
// they count as one result for their circuit.
//
//   start ──────────► timeout ──────────────► last fifth ──────────► deadline
//                     the calls that remain   "late": no call        all calls end
//                     are "overdue"           is sent any more
//
// Without a queue, the timeout is the deadline. The rules: docs/design/overload.md.

import { OVERLOADED, reasonOf } from "../../../errors.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { Scheduler } from "../../../ports/scheduler.ts";
import { STEPS, type Timer } from "../../../ports/timer.ts";

/** More calls in one tick are a batch, whatever the timeout is. A batch waits through a stall of the store. */
const BATCH_CALLS = 500;

/** The parts of a limiter that measure time. */
export interface Timing {
  readonly clock: Clock;
  readonly timer: Timer;
  readonly scheduler: Scheduler;
}

/**
 * Counts the results of calls, as a circuit does. The calls of a tick are sent together, so only the first result
 * counts: a store that answers some of them in time is not down, but has more to do than it can.
 */
export interface ResultCounter {
  /** Passed back with the results of the calls that begin now. */
  readonly generation: number;
  /** Whether the store gets no calls at present. */
  readonly isOpen?: boolean;
  succeeded?(generation: number, startedAt: number): void;
  failed(generation: number, reason: string): void;
  /** Called for each call that fails, and again if its own error arrives after the timeout. */
  report?(error: Error, isLate: boolean): void;
  /** Called for each answer that arrives after the timeout. */
  answeredLate?(startedAt: number): void;
  /** Called if a connection that calls wait for fails. */
  unreachable?(reason: string): void;
}

/** The load on a store, which tells overload from an outage. */
export interface Load {
  /** How long a call may wait for a busy store, unless its timeout is longer. */
  readonly maxQueueMs: number;
  /** Number of answers that arrived in time at full load. */
  readonly busyAnswers: number;
  /** The send time of the most recently answered call. */
  readonly answeredUpTo: number;
  /** Whether the store waits for its turn on a lock. */
  readonly isContended: boolean;
  /** Counts a call that overload leaves without an answer. */
  shed(): void;
}

/** The part of a Timeout that its ticks share. */
export interface TickContext extends Timing {
  readonly timeoutMs: number;
  readonly load: Load | undefined;
  readonly counter: ResultCounter | undefined;
  noAnswer(): Error;
  /** A watched tick gets onSilence() whenever the store has been silent for a whole timeout. */
  watch(tick: Tick): void;
  unwatch(tick: Tick): void;
}

interface TickCall {
  /** Whether it has waited in the queue. */
  readonly hasQueued: boolean;
  giveUp(error: Error): void;
}

export class Tick {
  readonly startedAt: number;
  /** The time from the start to the deadline. */
  readonly maxMs: number;
  readonly #context: TickContext;
  /** A finished call is replaced by undefined, so that it can be garbage-collected while the others wait. */
  readonly #calls: (TickCall | undefined)[] = [];
  #unanswered = 0;
  #isOverdue = false;
  #isLate = false;
  #cancelTimer: (() => void) | undefined;
  /** That of the load at the start, or at the last silence. */
  #busyAnswers: number;
  /** The circuit's generation when a call was last sent; undefined once that attempt has a result. */
  #attempt: number | undefined;

  constructor(context: TickContext, maxMs: number) {
    this.#context = context;
    this.startedAt = context.clock.now();
    this.maxMs = maxMs;
    this.#busyAnswers = context.load?.busyAnswers ?? 0;
    this.beginAttempt();
  }

  /** Returns the index for remove(). */
  add(call: TickCall): number {
    this.#unanswered += 1;
    return this.#calls.push(call) - 1;
  }

  remove(index: number): void {
    this.#calls[index] = undefined;
    this.#unanswered -= 1;
    if (this.#unanswered > 0) return;
    this.#cancelTimer?.();
    this.#context.unwatch(this);
  }

  // Time

  get isOverdue(): boolean {
    return this.#isOverdue;
  }

  /** A call that is sent this late might be charged, but not answered. */
  get isLate(): boolean {
    return this.#isLate;
  }

  startTimer(): void {
    if (this.#unanswered > 0) this.#awaitTimeout(1);
  }

  /** The timer runs in steps, so a pause of this process uses up only one of them. */
  #awaitTimeout(step: number): void {
    const { timer, scheduler, timeoutMs } = this.#context;
    // No timer is shorter than a millisecond.
    const steps = Math.min(STEPS, Math.ceil(timeoutMs));
    const isDeadline = this.maxMs === timeoutMs;
    this.#isLate = isDeadline && step === STEPS;
    this.#cancelTimer = timer.after(timeoutMs / steps, () => {
      if (step < steps) return this.#awaitTimeout(step + 1);
      // If this process was blocked, answers may have arrived already: read them first.
      scheduler.afterTick(() => {
        if (isDeadline) this.#onDeadline();
        else this.#onTimeout();
        if (this.#unanswered > 0) this.#awaitDeadline();
      });
    });
  }

  #awaitDeadline(): void {
    const { timer, scheduler, timeoutMs } = this.#context;
    this.#isOverdue = true;
    this.#context.watch(this);
    const leftMs = this.maxMs - timeoutMs;
    const lateMs = Math.min(this.maxMs / STEPS, leftMs);
    this.#cancelTimer = timer.after(leftMs - lateMs, () => {
      this.#isLate = true;
      this.#cancelTimer = timer.after(lateMs, () => scheduler.afterTick(() => this.#onDeadline()));
    });
  }

  // Outage or overload
  //
  //                       the store is silent      the store is busy
  //   at a timeout        outage; a batch waits    the call waits, unless it is lost
  //   at the deadline     outage                   overload

  onSilence(): void {
    this.#busyAnswers = this.#context.load!.busyAnswers;
    this.#onTimeout();
  }

  #onTimeout(): void {
    for (const call of this.#calls) {
      if (call === undefined) continue;
      const mayWait = this.#isStoreBusy ? !this.#isLost(call) : this.#isBatch;
      if (!mayWait) call.giveUp(this.#context.noAnswer());
    }
  }

  #onDeadline(): void {
    for (const call of this.#calls) call?.giveUp(this.deadlineError);
  }

  get deadlineError(): Error {
    return this.#isStoreBusy ? OVERLOADED : this.#context.noAnswer();
  }

  /** A batch waits for an open circuit to close, for as long as it can still be sent. */
  get awaitsCircuit(): boolean {
    return this.#context.counter?.isOpen === true && this.#isBatch && !this.#isLate;
  }

  get #isBatch(): boolean {
    return this.#context.load !== undefined && this.#calls.length > BATCH_CALLS;
  }

  get #isStoreBusy(): boolean {
    return isBusySince(this.#context.load, this.#busyAnswers);
  }

  /** Whether the store has answered a call that was sent over a step later. */
  #isLost({ hasQueued }: TickCall): boolean {
    const { load, timeoutMs } = this.#context;
    // A call that has queued was in flight for less than its timeout, and a pool of connections answers in any order.
    if (hasQueued || load === undefined || load.isContended) return false;
    return load.answeredUpTo - this.startedAt > (1_000 * timeoutMs) / STEPS;
  }

  // Results

  /** Call it when a call is sent. Only the first result after that counts for the circuit. */
  beginAttempt(): void {
    this.#attempt = this.#context.counter?.generation;
  }

  /** @param failure undefined if the store has answered. */
  endAttempt(sentAt: number, failure: Error | undefined): void {
    const generation = this.#attempt;
    if (generation === undefined) return;
    this.#attempt = undefined;
    if (failure === undefined) this.#context.counter?.succeeded?.(generation, sentAt);
    else this.#context.counter?.failed(generation, reasonOf(failure));
  }

  reportError(error: Error, { isLate = false } = {}): void {
    if (error === OVERLOADED) this.#context.load?.shed();
    else this.#context.counter?.report?.(error, isLate);
  }

  reportLateAnswer(sentAt: number): void {
    this.#context.counter?.answeredLate?.(sentAt);
  }
}

/** Whether a store has worked at full load since it had this many `busyAnswers`. */
export function isBusySince(load: Load | undefined, busyAnswers: number): boolean {
  return load !== undefined && (load.busyAnswers !== busyAnswers || load.isContended);
}
