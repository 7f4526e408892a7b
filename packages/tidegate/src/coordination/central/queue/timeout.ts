// A timeout for the calls to a store. It groups them by tick, and watches the store for silence.

import { isBug, reasonOf } from "../../../errors.ts";
import { withResolvers } from "../../../platform/es2024.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import { afterSteps } from "../../../ports/timer.ts";
import {
  isBusySince,
  type Load,
  type ResultCounter,
  Tick,
  type TickContext,
  type Timing,
} from "./tick.ts";

/** A call exceeded its timeout. */
export class NoAnswerError extends Error {
  constructor(timeoutMs: number) {
    super(`no answer within the timeout of ${timeoutMs} ms`);
  }
}

/** A timeout begins when the store has a connection. */
export interface TimeoutOptions extends Timing {
  readonly store: Pick<StoreConnection, "connecting">;
  /** Without it, no call outlasts the timeout. */
  readonly load?: Load;
}

export class Timeout {
  readonly #options: TimeoutOptions;
  readonly #context: TickContext;
  /** The calls of the present tick: one group for each deadline. */
  readonly #present: Tick[] = [];
  readonly #overdue = new Set<Tick>();
  #cancelWatch: (() => void) | undefined;
  #error: NoAnswerError | undefined;
  /** Whether the first connection may still be under way. */
  #isFirst = true;

  constructor(timeoutMs: number, options: TimeoutOptions, counter?: ResultCounter) {
    const { clock, timer, scheduler, load } = options;
    this.#options = options;
    this.#context = {
      clock,
      timer,
      scheduler,
      load,
      counter,
      timeoutMs,
      // Created once, because a stack trace takes longer than a decision.
      noAnswer: () => (this.#error ??= new NoAnswerError(timeoutMs)),
      watch: (tick) => {
        if (this.#overdue.add(tick).size === 1) this.#watchForSilence();
      },
      unwatch: (tick) => {
        if (this.#overdue.delete(tick) && this.#overdue.size === 0) this.#cancelWatch?.();
      },
    };
  }

  /**
   * Returns the tick for a call that begins now.
   * @param maxQueueMs replaces that of the load.
   */
  presentTick(maxQueueMs = this.#context.load?.maxQueueMs ?? 0): Tick {
    const maxMs = Math.max(this.#context.timeoutMs, maxQueueMs);
    return this.#present.find((tick) => tick.maxMs === maxMs) ?? this.#beginTick(maxMs);
  }

  #beginTick(maxMs: number): Tick {
    const tick = new Tick(this.#context, maxMs);
    this.#present.push(tick);
    // The first connection may fail before this tick has ended.
    const first = this.#isFirst ? this.#connecting() : undefined;
    // The store receives the calls at the end of the tick, so their time begins then, however long the tick was.
    this.#context.scheduler.afterTick(async () => {
      this.#present.shift();
      const connecting = first ?? this.#connecting();
      if (connecting !== undefined) await connecting;
      this.#isFirst = false;
      tick.startTimer();
    });
    return tick;
  }

  #connecting(): Promise<void> | undefined {
    return this.#options.store.connecting()?.catch((error: Error) => {
      if (!isBug(error)) this.#context.counter?.unreachable?.(reasonOf(error));
    });
  }

  /** All overdue calls share this timer, because they may come from thousands of ticks. */
  #watchForSilence(): void {
    const { timer, scheduler, load, timeoutMs } = this.#context;
    const { busyAnswers } = load!;
    this.#cancelWatch = afterSteps(timer, timeoutMs, () => {
      this.#watchForSilence();
      scheduler.afterTick(() => {
        if (!isBusySince(load, busyAnswers)) for (const tick of this.#overdue) tick.onSilence();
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
  const cancel = timer.after(timeoutMs, () => {
    // If this process was blocked, the answer may have arrived already: read it first.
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
