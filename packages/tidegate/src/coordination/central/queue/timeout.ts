// Timeouts for the calls to a store. `Timeout` serves the many calls of requests, and `withinTimeout` a single call,
// such as a ping.

import { isBug, reasonOf } from "../../../errors.ts";
import { withResolvers } from "../../../platform/es2024.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { afterSteps } from "../../../ports/timer.ts";
import { Tick } from "./tick.ts";
import {
  busyAnswersOf,
  isBusySince,
  type Load,
  type ResultCounter,
  type TickContext,
  type Timing,
  type WatchedTick,
} from "./tick-context.ts";

/** A call exceeded its timeout. */
export class NoAnswerError extends Error {
  constructor(timeoutMs: number) {
    super(`no answer within the timeout of ${timeoutMs} ms`);
  }
}

interface TimeoutOptions extends Timing {
  readonly store: Pick<StoreConnection, "connecting">;
  /** The queue of the calls. Without one, no call outlasts the timeout. */
  readonly load?: Load;
}

/**
 * Groups the calls that begin in one tick of the event loop into a Tick, which has one timer for all of them.
 *
 * While the store is busy, a tick lets its calls wait beyond the timeout. Such a tick is overdue. This class watches
 * the store on behalf of all overdue ticks, and notifies them if it falls silent.
 */
export class Timeout {
  readonly #store: TimeoutOptions["store"];
  readonly #context: TickContext;
  /** The calls of the present tick of the event loop, with one Tick for each deadline. */
  readonly #presentTicks: Tick[] = [];
  readonly #overdueTicks = new Set<WatchedTick>();
  #cancelWatch: (() => void) | undefined;
  /** Created once, because a stack trace takes longer than a decision. */
  #error: NoAnswerError | undefined;
  #hasStartedTimer = false;

  constructor(timeoutMs: number, options: TimeoutOptions, counter?: ResultCounter) {
    const { store, clock, timer, scheduler, load } = options;
    this.#store = store;
    this.#context = {
      clock,
      timer,
      scheduler,
      load,
      counter,
      timeoutMs,
      timeoutError: () => (this.#error ??= new NoAnswerError(timeoutMs)),
      watch: (tick) => this.#watch(tick),
      unwatch: (tick) => this.#unwatch(tick),
    };
  }

  /**
   * Returns the tick for a call that begins now, and creates it for the first such call.
   * @param maxQueueMs how long the call may wait for a busy store. Default: that of the queue.
   */
  presentTick(maxQueueMs = this.#context.load?.maxQueueMs ?? 0): Tick {
    const maxWaitMs = Math.max(this.#context.timeoutMs, maxQueueMs);
    const present = this.#presentTicks.find((tick) => tick.maxWaitMs === maxWaitMs);
    return present ?? this.#beginTick(maxWaitMs);
  }

  #beginTick(maxWaitMs: number): Tick {
    const tick = new Tick(this.#context, maxWaitMs);
    this.#presentTicks.push(tick);

    // The first connection may fail before this tick has ended, so listen for its result at once.
    const firstConnection = this.#hasStartedTimer ? undefined : this.#awaitConnection();

    // The time begins when the store can receive the calls: at the end of the tick, and once it is connected.
    this.#context.scheduler.afterTick(async () => {
      this.#presentTicks.shift();

      const connection = firstConnection ?? this.#awaitConnection();
      if (connection !== undefined) await connection;

      this.#hasStartedTimer = true;
      tick.startTimer();
    });
    return tick;
  }

  /** Returns undefined unless the store is connecting. A failure goes to the circuit, and does not reject. */
  #awaitConnection(): Promise<void> | undefined {
    return this.#store.connecting()?.catch((error: Error) => {
      if (!isBug(error)) this.#context.counter?.unreachable?.(reasonOf(error));
    });
  }

  #watch(tick: WatchedTick): void {
    this.#overdueTicks.add(tick);
    if (this.#overdueTicks.size === 1) this.#watchForSilence();
  }

  #unwatch(tick: WatchedTick): void {
    const wasWatched = this.#overdueTicks.delete(tick);
    if (wasWatched && this.#overdueTicks.size === 0) this.#cancelWatch?.();
  }

  /** Checks once per timeout whether the store is still busy. One timer serves thousands of overdue ticks. */
  #watchForSilence(): void {
    const { timer, scheduler, load, timeoutMs } = this.#context;
    const busyAnswers = busyAnswersOf(load);

    this.#cancelWatch = afterSteps(timer, timeoutMs, () => {
      this.#watchForSilence();

      // If this process was blocked, answers may have arrived already. Let it read them first.
      scheduler.afterTick(() => {
        if (isBusySince(load, busyAnswers)) return;
        for (const tick of this.#overdueTicks) tick.onSilence();
      });
    });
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
  const cancelTimer = timer.after(timeoutMs, () => {
    // As above, an answer that has already arrived wins.
    scheduler.afterTick(() => reject(new NoAnswerError(timeoutMs)));
  });

  const succeed = (answer: T) => {
    cancelTimer();
    resolve(answer);
  };
  const fail = (error: Error) => {
    cancelTimer();
    reject(error);
  };

  // The async wrapper turns an exception into a rejection.
  const start = async () => call();
  start().then(succeed, fail);
  return { answer: promise, end: fail };
}
