// The timeout of an application's calls that queue at a busy store. It ends them if the store falls silent, or after
// MAX_QUEUE_MS. They share one timer, because a backlog may have the calls of thousands of ticks.

import type { Clock } from "../../ports/clock.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { MAX_QUEUE_MS, type Timer } from "../../ports/timer.ts";

/** No call is sent in the last part of its wait, to leave time for the answer: one timeout, within these bounds. */
const MIN_ANSWER_MS = 500;
const MAX_ANSWER_MS = 1_000;

export interface QueuedCall {
  /** When it was sent; undefined while it waits for its turn or for a lease. */
  readonly inFlightSince?: number | undefined;
  giveUp(error: Error): void;
}

/** Steps of a timeout since the store last made progress, and its `busyAnswers` at the last step. */
interface Silence {
  silentSteps: number;
  busyAnswers: number;
}

/** Calls that began in the same tick. */
export interface QueuedTick extends Silence {
  /** A finished call is replaced by undefined, so that it can be garbage-collected while the others wait. */
  readonly calls: (QueuedCall | undefined)[];
  /** Whether a call that is sent now might be charged, and answered too late. */
  isLate: boolean;
}

export interface BacklogOptions<Tick> {
  readonly clock: Clock;
  readonly timer: Timer;
  readonly scheduler: Scheduler;
  readonly timeoutMs: number;
  readonly steps: number;
  readonly load: Progress;
  /** Ends all calls of a tick, which must then leave the backlog. */
  expire(tick: Tick, reason: "silence" | "overload"): void;
}

/** The signs that a store is busy, and not down. */
export interface Progress {
  /** Number of answers that arrived in time at full load. */
  readonly busyAnswers: number;
  /** The send time of the most recently answered call. */
  readonly answeredUpTo: number;
  /** Whether the store waits for its turn on a lock. */
  readonly isContended: boolean;
}

/** Call it after each step of a timeout. Returns the silent steps. */
export function countSilence(silence: Silence, { busyAnswers, isContended }: Progress): number {
  const hasProgress = busyAnswers !== silence.busyAnswers || isContended;
  silence.busyAnswers = busyAnswers;
  silence.silentSteps = hasProgress ? 0 : silence.silentSteps + 1;
  return silence.silentSteps;
}

/** Whether these calls are lost rather than queued: the store has answered one sent over `marginUs` after them all. */
export function isLost({ calls }: QueuedTick, load: Progress, marginUs = 0): boolean {
  const before = load.answeredUpTo - marginUs;
  return (
    !load.isContended &&
    calls.every((call) => call === undefined || (call.inFlightSince ?? before) < before)
  );
}

export class Backlog<Tick extends QueuedTick> {
  readonly #options: BacklogOptions<Tick>;
  /** When each began to wait, in milliseconds. */
  readonly #ticks = new Map<Tick, number>();
  #cancelTimer: (() => void) | undefined;

  constructor(options: BacklogOptions<Tick>) {
    this.#options = options;
  }

  get #nowMs(): number {
    const { clock } = this.#options;
    return (clock.steady?.() ?? clock.now()) / 1_000;
  }

  /** Adds a tick at the end of its timeout, and returns a function that removes it. */
  add(tick: Tick): () => void {
    if (this.#ticks.size === 0)
      this.#startTimer({ silentSteps: tick.silentSteps, busyAnswers: tick.busyAnswers });
    this.#ticks.set(tick, this.#nowMs - this.#options.timeoutMs);
    // The timeout of a client may be longer than the wait in the queue.
    tick.isLate = this.#options.timeoutMs > MAX_QUEUE_MS - MAX_ANSWER_MS;
    return () => {
      if (this.#ticks.delete(tick) && this.#ticks.size === 0) this.#cancelTimer?.();
    };
  }

  #startTimer(silence: Silence): void {
    const { timer, scheduler, load, timeoutMs, steps } = this.#options;
    this.#cancelTimer = timer.after(timeoutMs / steps, () => {
      this.#startTimer(silence);
      // If this process was blocked, answers may have arrived already: read them first.
      scheduler.afterTick(() => this.#inspect(countSilence(silence, load) >= steps));
    });
  }

  #inspect(isSilent: boolean): void {
    const { load, timeoutMs, steps, expire } = this.#options;
    const answerMs = Math.min(Math.max(timeoutMs, MIN_ANSWER_MS), MAX_ANSWER_MS);
    const nextStepAt = this.#nowMs + timeoutMs / steps;
    for (const [tick, since] of this.#ticks) {
      const leftMs = since + MAX_QUEUE_MS - nextStepAt;
      if (isSilent || isLost(tick, load, 1_000 * timeoutMs)) expire(tick, "silence");
      // After a pause of this process, the calls in flight get one more step.
      else if (leftMs < 0 && tick.isLate) expire(tick, "overload");
      else tick.isLate = leftMs < answerMs;
    }
  }
}
