// Timeouts of calls to a store. Many calls can share a timeout: those that begin in one tick of the event loop then
// share a timer, which is cheaper than a timer for each.

import {
  isBug,
  isUnavailable,
  KeyUnavailableError,
  OVERLOADED,
  POSTPONED,
  reasonOf,
} from "../../errors.ts";
import { withResolvers } from "../../platform/es2024.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Thenable } from "../../ports/eventual.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import type { StoreConnection } from "../../ports/shared-store.ts";
import { STEPS, type Timer } from "../../ports/timer.ts";
import {
  Backlog,
  countSilence,
  isLost,
  type Progress,
  type QueuedCall,
  type QueuedTick,
} from "./backlog.ts";
import type { Position } from "./waiting-calls.ts";

/** A call exceeded its timeout. */
export class NoAnswerError extends Error {
  constructor(timeoutMs: number) {
    super(`no answer within the timeout of ${timeoutMs} ms`);
  }
}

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
export interface Load extends Progress {
  /** Whether a call's wait for a busy store counts towards its timeout. */
  readonly hasHardTimeout: boolean;
  ended(call: AnyCall, isAnswered: boolean): void;
  /** Called if the store hands a call back. */
  postponed(call: AnyCall): void;
  /** Whether to shed a call that has failed after answers at full load. If not, the store counts as down. */
  isFlood(call: AnyCall): boolean;
  /** Counts a call that overload leaves without an answer, and returns its error. */
  shed(): Error;
}

/** A timeout begins when the store has a connection. */
export interface TimeoutOptions extends Timing {
  readonly store: Pick<StoreConnection, "connecting">;
  /** Without it, no call outlasts the timeout. */
  readonly load?: Load;
}

/** Calls that began in the same tick. */
interface TickCalls extends QueuedTick {
  readonly startedAt: number;
  readonly generation: number;
  /** Number of calls without an answer. */
  pending: number;
  cancelTimer: (() => void) | undefined;
  isCounted: boolean;
}

/** A timeout for many calls. */
export class Timeout {
  /** Number of calls without an answer. */
  pending = 0;
  readonly counter: ResultCounter | undefined;
  readonly #ms: number;
  readonly #steps: number;
  readonly #timing: TimeoutOptions;
  #tick: TickCalls | undefined;
  #error: NoAnswerError | undefined;
  #backlog: Backlog<TickCalls> | undefined;
  /** Whether the first connection may still be under way. */
  #isFirst = true;

  constructor(ms: number, timing: TimeoutOptions, counter?: ResultCounter) {
    this.#ms = ms;
    // No timer is shorter than a millisecond.
    this.#steps = Math.min(STEPS, Math.ceil(ms));
    this.#timing = timing;
    this.counter = counter;
  }

  /** Created once, because a stack trace takes longer than a decision. */
  get error(): NoAnswerError {
    this.#error ??= new NoAnswerError(this.#ms);
    return this.#error;
  }

  /** Adds a call to the present tick, and returns the tick. */
  add(call: QueuedCall): TickCalls {
    const tick = this.#tick ?? this.#begin();
    tick.calls.push(call);
    tick.pending += 1;
    this.pending += 1;
    return tick;
  }

  #begin(): TickCalls {
    const { clock, scheduler, load } = this.#timing;
    const tick: TickCalls = {
      startedAt: clock.now(),
      generation: this.counter === undefined ? 0 : this.counter.generation,
      busyAnswers: load?.busyAnswers ?? 0,
      silentSteps: 0,
      calls: [],
      pending: 0,
      cancelTimer: undefined,
      isCounted: false,
      isLate: false,
    };
    this.#tick = tick;
    // The first connection may fail before this tick has ended.
    const first = this.#isFirst ? this.#connecting() : undefined;
    // The store receives the calls at the end of the tick, so their time begins then, however long the tick was.
    scheduler.afterTick(async () => {
      this.#tick = undefined;
      const connecting = first ?? this.#connecting();
      if (connecting !== undefined) await connecting;
      this.#isFirst = false;
      if (tick.pending > 0) this.#startTimer(tick);
    });
    return tick;
  }

  #connecting(): Promise<void> | undefined {
    const pending = this.#timing.store.connecting();
    return pending?.catch((error: Error) => {
      if (!isBug(error)) this.counter?.unreachable?.(reasonOf(error));
    });
  }

  #startTimer(tick: TickCalls, passed = 1): void {
    const { timer, scheduler, load } = this.#timing;
    tick.cancelTimer = timer.after(this.#ms / this.#steps, () => {
      if (passed < this.#steps) {
        if (load?.hasHardTimeout) tick.isLate = passed === STEPS - 1;
        else if (load) countSilence(tick, load);
        this.#startTimer(tick, passed + 1);
        return;
      }
      // If this process was blocked, answers may have arrived already: read them first.
      scheduler.afterTick(() => {
        if (tick.pending > 0 && !this.#joinBacklog(tick)) this.#expire(tick, "silence");
      });
    });
  }

  /** Returns whether the calls of a tick queue at a busy store, so that they may outlast their timeout. */
  #joinBacklog(tick: TickCalls): boolean {
    const { load } = this.#timing;
    if (load === undefined || load.hasHardTimeout) return false;
    if (countSilence(tick, load) >= this.#steps || isLost(tick, load)) return false;
    this.#backlog ??= new Backlog({
      ...this.#timing,
      load,
      timeoutMs: this.#ms,
      steps: this.#steps,
      expire: this.#expire.bind(this),
    });
    tick.cancelTimer = this.#backlog.add(tick);
    return true;
  }

  #expire(tick: TickCalls, reason: "silence" | "overload"): void {
    const error = reason === "silence" ? this.error : OVERLOADED;
    for (const call of tick.calls) call?.giveUp(error);
  }
}

/** Handles the results of one kind of calls. */
export interface CallKind<Request, Answer> {
  /** Returns an answer in place of the store's, after its failure or the timeout. May throw. */
  fallback(request: Request, error: Error): Answer;
  /**
   * Called if the answer arrives in time.
   * @param startedAt when the call was sent, in microseconds.
   */
  arrived?(request: Request, answer: Answer, startedAt: number): void;
  /** Called if the answer arrives after the timeout. */
  late?(request: Request, answer: Answer): void;
  /** If the fallback may allow the request: returns its keys, each with the fraction of its limit that it takes. */
  demandOf?(request: Request): readonly (readonly [name: string, fraction: number])[];
}

export type AnyCall = PendingCall<unknown, unknown>;

/** A call that ends within its timeout. */
export class PendingCall<Request, Answer> {
  readonly request: Request;
  /** The store's answer or its fallback. */
  readonly answer: Promise<Answer>;
  /** Whether the call has been answered or rejected. */
  isOver: boolean;
  readonly kind: CallKind<Request, Answer>;
  /** Its queue sets these three. The weight is its work for the store, as a number of plain checks. */
  weight = 0;
  position: Position<AnyCall> | undefined;
  sentAt: number;
  readonly #timeout: Timeout;
  readonly #tick: TickCalls;
  readonly #indexInTick: number;
  readonly #load: Load | undefined;
  /** `busyAnswers` of the load when the call began. */
  readonly #busyAnswers: number | undefined;
  #resolve!: (answer: unknown) => void;
  #reject!: (error: unknown) => void;

  constructor(timeout: Timeout, kind: CallKind<Request, Answer>, request: Request, load?: Load) {
    this.request = request;
    this.#load = load;
    this.#busyAnswers = load?.busyAnswers;
    this.isOver = false;
    this.kind = kind;
    this.#timeout = timeout;
    // Not withResolvers(), which takes longer.
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve as (answer: unknown) => void;
      this.#reject = reject;
    });
    this.#tick = timeout.add(this);
    this.#indexInTick = this.#tick.calls.length - 1;
    this.sentAt = this.#tick.startedAt;
  }

  get inFlightSince(): number | undefined {
    return this.weight > 0 && !this.position?.isWaiting ? this.sentAt : undefined;
  }

  /** Whether it is too late to send the call. */
  get isLate(): boolean {
    return this.#tick.isLate;
  }

  /** Passes on the result of the store, and returns `this.answer`. */
  wait(answer: Answer | Thenable<Answer>): Promise<Answer> {
    const isLater = (answer as Partial<Thenable<Answer>>).then !== undefined;
    const later = isLater ? (answer as Thenable<Answer>) : Promise.resolve(answer);
    later.then(
      (value) => this.resolve(value),
      (error) => this.reject(error),
    );
    return this.answer;
  }

  /** Passes on the store's answer. */
  resolve(answer: Answer): void {
    if (this.isOver) {
      this.#timeout.counter?.answeredLate?.(this.sentAt);
      this.kind.late?.(this.request, answer);
      return;
    }
    this.#end(true);
    this.kind.arrived?.(this.request, answer, this.sentAt);
    this.#resolve(answer);
  }

  /** Ends the call after an error. If the store is unavailable, the fallback answers. */
  reject(error: unknown): void {
    if (error === POSTPONED && this.#load !== undefined) this.#load.postponed(this);
    else if (error === OVERLOADED) this.giveUp(OVERLOADED);
    else if (isUnavailable(error)) {
      if (this.isOver) this.#timeout.counter?.report?.(error, true);
      this.giveUp(error);
    } else if (!this.isOver) {
      this.#end(true);
      this.#reject(error);
    }
  }

  /** Answers a call that was never sent. */
  answerAlone(answer: Answer): void {
    this.#end(false);
    this.#resolve(answer);
  }

  /** Ends a call that is too late to be sent. Its turn may have come only because the calls before it have failed. */
  giveUpUnsent(): void {
    this.giveUp(this.#load!.hasHardTimeout ? this.#timeout.error : OVERLOADED);
  }

  /** Answers with the fallback, unless the call is over. A call that is shed does not count as a failure. */
  giveUp(error: Error): void {
    if (this.isOver) return;
    const load = this.#load;
    const wasBusy = load?.busyAnswers !== this.#busyAnswers;
    const isShed = load !== undefined && (error === OVERLOADED || (wasBusy && load.isFlood(this)));
    this.#end(false);
    if (!isShed) this.#countFailure(error);
    try {
      this.#resolve(this.kind.fallback(this.request, isShed ? load.shed() : error));
    } catch (failure) {
      this.#reject(failure);
    }
  }

  /** @param isAnswered whether the store answered, even with an error about the request. */
  #end(isAnswered: boolean): void {
    const tick = this.#tick;
    this.isOver = true;
    this.#timeout.pending -= 1;
    tick.pending -= 1;
    tick.calls[this.#indexInTick] = undefined;
    if (tick.pending === 0) tick.cancelTimer?.();
    if (this.weight > 0) this.#load!.ended(this, isAnswered);
    if (!isAnswered || tick.isCounted) return;
    tick.isCounted = true;
    this.#timeout.counter?.succeeded?.(tick.generation, this.sentAt);
  }

  #countFailure(error: Error): void {
    const { counter } = this.#timeout;
    counter?.report?.(error, false);
    if (error instanceof KeyUnavailableError) return;
    if (!this.#tick.isCounted) counter?.failed(this.#tick.generation, reasonOf(error));
    this.#tick.isCounted = true;
  }
}

/** A single call with a timeout of its own. */
export interface TimedCall<T> {
  readonly answer: Promise<T>;
  /** Rejects the answer now. */
  end(error: Error): void;
}

/** Starts a call. Its answer rejects with a NoAnswerError after `timeoutMs`. */
export function withinTimeout<T>(
  timeoutMs: number,
  { timer, scheduler }: Pick<Timing, "timer" | "scheduler">,
  call: () => T | Promise<T>,
): TimedCall<T> {
  const { promise, resolve, reject } = withResolvers<T>();
  const cancel = timer.after(timeoutMs, () => {
    // As above: read the answers that have arrived first.
    scheduler.afterTick(() => reject(new NoAnswerError(timeoutMs)));
  });
  const end = (error: Error) => {
    cancel();
    reject(error);
  };
  (async () => call())().then((answer) => {
    cancel();
    resolve(answer);
  }, end);
  return { answer: promise, end };
}
