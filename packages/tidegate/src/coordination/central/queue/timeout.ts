// Timeouts for the calls to a store. `Timeout` serves the many calls of requests, and `withinTimeout` a single call,
// such as a ping.

import { isBug, reasonOf } from "../../../errors.ts";
import { withResolvers } from "../../../platform/es2024.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { SilenceWatch } from "./silence-watch.ts";
import { Tick, type TickContext } from "./cohort.ts";
import type { Breaker, Load, Timing } from "./cohort-context.ts";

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
 * A timeout that many calls share. The calls that begin in one tick of the event loop form a Tick, with one timer for
 * all of them. That timer starts when the store can receive the calls: after the tick, and once it is connected.
 */
export class Timeout {
  readonly #store: TimeoutOptions["store"];
  readonly #context: TickContext;
  /** The calls of the present tick of the event loop, with one Tick for each deadline. */
  readonly #presentTicks: Tick[] = [];
  /** Created once, because a stack trace takes longer than a decision. */
  #noAnswerError: NoAnswerError | undefined;
  /** Until the first timer starts, the store may still be making its first connection. */
  #isBeforeFirstTimer = true;

  /** @param breaker gets the results of the calls. An owner that counts them by itself needs only `isOpen`, if any. */
  constructor(timeoutMs: number, options: TimeoutOptions, breaker: Partial<Breaker> = {}) {
    const { store, clock, timer, scheduler, load } = options;
    this.#store = store;
    this.#context = {
      clock,
      timer,
      scheduler,
      load,
      breaker,
      timeoutMs,
      silenceWatch: new SilenceWatch(timeoutMs, options),
      timeoutError: () => (this.#noAnswerError ??= new NoAnswerError(timeoutMs)),
    };
  }

  /**
   * Returns the tick for a call that begins now, and creates it for the first such call.
   * @param maxQueueMs how long the call may wait for a busy store. Default: that of the queue.
   */
  presentTick(maxQueueMs = this.#context.load?.maxQueueMs ?? 0): Tick {
    const maxWaitMs = Math.max(this.#context.timeoutMs, maxQueueMs);
    for (const tick of this.#presentTicks) {
      if (tick.timer.maxWaitMs === maxWaitMs) return tick;
    }
    return this.#beginTick(maxWaitMs);
  }

  #beginTick(maxWaitMs: number): Tick {
    const tick = new Tick(this.#context, maxWaitMs);
    this.#presentTicks.push(tick);

    // The first connection may fail before this tick has ended, so listen for its result at once.
    const firstConnection = this.#isBeforeFirstTimer ? this.#watchConnection() : undefined;

    this.#context.scheduler.afterTick(async () => {
      // These callbacks run in the order of the ticks, so this removes `tick`.
      this.#presentTicks.shift();

      const connection = firstConnection ?? this.#watchConnection();
      if (connection !== undefined) await connection;

      this.#isBeforeFirstTimer = false;
      tick.startTimer();
    });
    return tick;
  }

  /** If the store is connecting, returns a promise for the end of that attempt. A failure opens the circuit. */
  #watchConnection(): Promise<void> | undefined {
    return this.#store.connecting()?.catch((error: Error) => {
      if (!isBug(error)) this.#context.breaker.trip?.(reasonOf(error));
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
    // If this process was blocked, the answer may have arrived already. Let it read that first.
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
