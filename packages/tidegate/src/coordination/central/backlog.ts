// The timeout of an application's calls that queue at a busy store. It ends them if the store falls silent, or after
// MAX_QUEUE_MS. They share one timer, because a backlog may have the calls of thousands of ticks.

import type { Clock } from "../../ports/clock.ts";
import type { Scheduler } from "../../ports/scheduler.ts";
import { MAX_QUEUE_MS, type Timer } from "../../ports/timer.ts";

/** The end of the wait is for the answers to the last calls that were sent: one timeout, within these bounds. */
const MIN_ANSWER_MS = 500;
const MAX_ANSWER_MS = 1_000;

/** Calls that began in the same tick. */
export interface QueuedTick {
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
  /** Whether the store waits for its turn on a lock. */
  readonly isContended: boolean;
}

export function hasProgress(load: Progress, busyAnswersBefore: number): boolean {
  return load.busyAnswers !== busyAnswersBefore || load.isContended;
}

export class Backlog<Tick extends QueuedTick> {
  readonly #options: BacklogOptions<Tick>;
  /** When each began to wait, in milliseconds; the oldest first. */
  readonly #ticks = new Map<Tick, number>();
  #cancelTimer: (() => void) | undefined;

  constructor(options: BacklogOptions<Tick>) {
    this.#options = options;
  }

  get #nowMs(): number {
    const { clock } = this.#options;
    return (clock.steady?.() ?? clock.now()) / 1_000;
  }

  /** Adds a tick, and returns a function that removes it. */
  add(tick: Tick, waitedMs: number): () => void {
    if (this.#ticks.size === 0) this.#startTimer(0);
    this.#ticks.set(tick, this.#nowMs - waitedMs);
    return () => {
      if (this.#ticks.delete(tick) && this.#ticks.size === 0) this.#cancelTimer?.();
    };
  }

  #startTimer(silentSteps: number): void {
    const { timer, scheduler, load, timeoutMs, steps, expire } = this.#options;
    const { busyAnswers } = load;
    this.#cancelTimer = timer.after(timeoutMs / steps, () => {
      this.#startTimer(hasProgress(load, busyAnswers) ? 0 : silentSteps + 1);
      // If this process was blocked, answers may have arrived already: read them first.
      scheduler.afterTick(() => {
        if (silentSteps + 1 < steps || hasProgress(load, busyAnswers)) this.#expireOldest();
        else for (const tick of this.#ticks.keys()) expire(tick, "silence");
      });
    });
  }

  #expireOldest(): void {
    const { timeoutMs, steps, expire } = this.#options;
    const answerMs = Math.min(Math.max(timeoutMs, MIN_ANSWER_MS), MAX_ANSWER_MS);
    const nextStepAt = this.#nowMs + timeoutMs / steps;
    for (const [tick, since] of this.#ticks) {
      const leftMs = since + Math.max(MAX_QUEUE_MS, timeoutMs) - nextStepAt;
      if (leftMs >= answerMs) break;
      // After a pause of this process, the calls in flight get one more step.
      if (leftMs < 0 && tick.isLate) expire(tick, "overload");
      tick.isLate = true;
    }
  }
}
