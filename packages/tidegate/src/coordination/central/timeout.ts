// Timeouts of calls to a store. Many calls can share a timeout: those that begin in one tick of the event loop then
// share a timer, which is cheaper than a timer for each.

import { isBug, isUnavailable, OVERLOADED, reasonOf, UnreadableError } from "../../errors.ts";
import { withResolvers } from "../../platform/es2024.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Thenable } from "../../ports/eventual.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import type { StoreConnection } from "../../ports/shared-store.ts";
import { LOCK_WAIT_MS, STEPS, type Timer } from "../../ports/timer.ts";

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
  succeeded(generation: number, startedAt: number): void;
  failed(generation: number, reason: string): void;
  /** Called for each call that fails, and again if its own error arrives after the timeout. */
  report(error: Error, isLate: boolean): void;
  /** Called for each answer that arrives after the timeout. */
  answeredLate(startedAt: number): void;
  /** Called if a connection that calls wait for fails. */
  unreachable(reason: string): void;
}

/** The load on a store, which tells overload from an outage. */
export interface Load {
  /** Number of answers that arrived in time at full load. */
  readonly busyAnswers: number;
  /** Called at the end of a call that was sent with a weight. */
  ended(weight: number, isAnswered: boolean): void;
  /** Counts a call that overload leaves without an answer, and returns its error. */
  shed(): Error;
}

/** A timeout begins when the store has a connection, and stands still while the store waits for locks. */
export interface TimeoutOptions extends Timing {
  readonly store: Pick<StoreConnection, "connecting" | "isContended">;
}

/** Calls that began in the same tick. */
interface TickCalls {
  readonly startedAt: number;
  readonly generation: number;
  calls: { giveUp(error: Error): void }[];
  /** Number of calls without an answer. */
  pending: number;
  cancelTimer: (() => void) | undefined;
  isCounted: boolean;
  /** Share of the timeout that has passed, in whole steps. */
  age: number;
}

/** A timeout for many calls. */
export class Timeout {
  /** Number of calls without an answer. */
  pending = 0;
  readonly counter: ResultCounter | undefined;
  readonly #ms: number;
  readonly #timing: TimeoutOptions;
  #tick: TickCalls | undefined;
  /** Whether the first connection may still be under way. */
  #isFirst = true;

  constructor(ms: number, timing: TimeoutOptions, counter?: ResultCounter) {
    this.#ms = ms;
    this.#timing = timing;
    this.counter = counter;
  }

  /** Adds a call to the present tick, and returns the tick. */
  add(call: { giveUp(error: Error): void }): TickCalls {
    const tick = this.#tick ?? this.#begin();
    tick.calls.push(call);
    tick.pending += 1;
    this.pending += 1;
    return tick;
  }

  #begin(): TickCalls {
    const { clock, scheduler } = this.#timing;
    const tick: TickCalls = {
      startedAt: clock.now(),
      generation: this.counter === undefined ? 0 : this.counter.generation,
      calls: [],
      pending: 0,
      cancelTimer: undefined,
      isCounted: false,
      age: 0,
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
      if (!isBug(error)) this.counter?.unreachable(reasonOf(error));
    });
  }

  #startTimer(tick: TickCalls, passed = 1, pausedMs = 0): void {
    const { timer, scheduler, store } = this.#timing;
    // No timer is shorter than a millisecond.
    const steps = Math.min(STEPS, Math.ceil(this.#ms));
    tick.cancelTimer = timer.after(this.#ms / steps, () => {
      if (store.isContended && pausedMs < LOCK_WAIT_MS) {
        this.#startTimer(tick, passed, pausedMs + this.#ms / steps);
        return;
      }
      if (passed < steps) {
        tick.age = passed / steps;
        this.#startTimer(tick, passed + 1, pausedMs);
        return;
      }
      // If this process was blocked, answers may have arrived already: read them first.
      scheduler.afterTick(() => {
        const error = new NoAnswerError(this.#ms);
        for (const late of tick.calls.splice(0)) late.giveUp(error);
      });
    });
  }
}

/** Handles the results of one kind of calls. */
export interface CallKind<Request, Answer> {
  /** Returns an answer in place of the store's, after its failure or the timeout. May throw. */
  fallback(request: Request, error: Error): Answer;
  /**
   * Called if the answer arrives in time.
   * @param startedAt when the call began, in microseconds.
   */
  arrived?(request: Request, answer: Answer, startedAt: number): void;
  /** Called if the answer arrives after the timeout. */
  late?(request: Request, answer: Answer): void;
}

/** A call that ends within its timeout. */
export class PendingCall<Request, Answer> {
  readonly request: Request;
  /** The store's answer or its fallback. */
  readonly answer: Promise<Answer>;
  /** Whether the call has been answered or rejected. */
  isOver: boolean;
  /** Its part of the load; 0 until a queue sends it. */
  #weight = 0;
  readonly #kind: CallKind<Request, Answer>;
  readonly #timeout: Timeout;
  readonly #tick: TickCalls;
  readonly #load: Load | undefined;
  /** `busyAnswers` of the load when the call began. */
  readonly #busyAnswers: number | undefined;
  #resolve!: (answer: Answer) => void;
  #reject!: (error: unknown) => void;

  constructor(timeout: Timeout, kind: CallKind<Request, Answer>, request: Request, load?: Load) {
    this.request = request;
    this.#load = load;
    this.#busyAnswers = load?.busyAnswers;
    this.isOver = false;
    this.#kind = kind;
    this.#timeout = timeout;
    // Not withResolvers(), which takes longer.
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#tick = timeout.add(this);
  }

  /** Share of its timeout that has passed, in whole steps. */
  get age(): number {
    return this.#tick.age;
  }

  /** Passes on the result of the store, and returns `this.answer`. */
  wait(answer: Answer | Thenable<Answer>, weight = 0): Promise<Answer> {
    this.#weight = weight;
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
      this.#timeout.counter?.answeredLate(this.#tick.startedAt);
      this.#kind.late?.(this.request, answer);
      return;
    }
    this.#end(true);
    this.#kind.arrived?.(this.request, answer, this.#tick.startedAt);
    this.#resolve(answer);
  }

  /** Ends the call after an error. If the store is unavailable, the fallback answers. */
  reject(error: unknown): void {
    if (error === OVERLOADED && this.#load !== undefined) this.giveUp(OVERLOADED, true);
    else if (isUnavailable(error)) {
      if (this.isOver) this.#timeout.counter?.report(error, true);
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

  /**
   * Answers with the fallback, unless the call is over. If the store has answered other calls at full load meanwhile,
   * it is not down: the call is shed, and does not count as a failure.
   */
  giveUp(error: Error, isShed = this.#load?.busyAnswers !== this.#busyAnswers): void {
    if (this.isOver) return;
    this.#end(false);
    if (!isShed) this.#countFailure(error);
    try {
      this.#resolve(this.#kind.fallback(this.request, isShed ? this.#load!.shed() : error));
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
    if (tick.pending === 0) {
      tick.cancelTimer?.();
      tick.calls = [];
    }
    if (this.#weight > 0) this.#load!.ended(this.#weight, isAnswered);
    if (!isAnswered || tick.isCounted) return;
    tick.isCounted = true;
    this.#timeout.counter?.succeeded(tick.generation, tick.startedAt);
  }

  #countFailure(error: Error): void {
    const { counter } = this.#timeout;
    counter?.report(error, false);
    if (error instanceof UnreadableError) return;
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
