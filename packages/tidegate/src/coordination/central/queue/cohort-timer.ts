// The timer of the store calls that began in one tick of the event loop. It first runs to their timeout. If the store
// is only busy, it is then extended to their deadline. With a timeout of 50 ms and a deadline of 5 s:
//
//   0 ──────── 50 ms ──────────────── 4 s ──────── 5 s
//              onTimeout()                         onDeadline()
//              └─ isOverdue ───────────────────────►
//                                     └────────────► isTooLateToSend
//
// If the calls may wait no longer than their timeout, that is their deadline: it is too late to send them from 40 ms
// on, and only onDeadline() is called.

import { scaleTimeout } from "../../../platform/timeout-scale.ts";
import { STEPS } from "../../../ports/timer.ts";
import type { Timing } from "./cohort-context.ts";

interface TimerContext extends Timing {
  readonly timeoutMs: number;
}

export interface TimerListener {
  /** The timer ends here, unless the listener calls extendToDeadline(). */
  onTimeout(): void;
  onDeadline(): void;
}

export class CohortTimer {
  /** The time from the start to the deadline. It is at least the timeout. */
  readonly maxWaitMs: number;
  readonly #context: TimerContext;
  readonly #listener: TimerListener;
  #isOverdue = false;
  #isTooLateToSend = false;
  #cancel: (() => void) | undefined;

  constructor(context: TimerContext, maxWaitMs: number, listener: TimerListener) {
    this.maxWaitMs = maxWaitMs;
    this.#context = context;
    this.#listener = listener;
  }

  /** Whether the calls are waiting beyond their timeout. */
  get isOverdue(): boolean {
    return this.#isOverdue;
  }

  /** Whether it is too late to send a call: the store might charge it, but could not answer before the deadline. */
  get isTooLateToSend(): boolean {
    return this.#isTooLateToSend;
  }

  /** Runs the timer to the timeout. */
  start(): void {
    this.#awaitStep(1);
  }

  /** Runs the timer on to the deadline. In the last fifth of the whole wait, no call is sent any more. */
  extendToDeadline(): void {
    const { timer, scheduler, timeoutMs } = this.#context;
    const extensionMs = this.maxWaitMs - timeoutMs;
    const lastStepMs = Math.min(this.maxWaitMs / STEPS, extensionMs);

    this.#isOverdue = true;
    this.#cancel = timer.after(scaleTimeout(extensionMs - lastStepMs), () => {
      this.#isTooLateToSend = true;
      this.#cancel = timer.after(scaleTimeout(lastStepMs), () =>
        scheduler.afterTick(() => this.#listener.onDeadline()),
      );
    });
  }

  cancel(): void {
    this.#cancel?.();
  }

  /** The timeout passes in five steps, so that a pause of this process uses up only one of them. */
  #awaitStep(step: number): void {
    const { timer, scheduler, timeoutMs } = this.#context;
    // No timer is shorter than a millisecond. So a timeout of 3 ms has only three steps, and no last fifth.
    const stepCount = Math.min(STEPS, Math.ceil(timeoutMs));
    const isLastFifth = step === STEPS;
    if (isLastFifth && this.#isTimeoutTheDeadline) this.#isTooLateToSend = true;

    this.#cancel = timer.after(scaleTimeout(timeoutMs) / stepCount, () => {
      if (step < stepCount) {
        this.#awaitStep(step + 1);
      } else {
        // If this process was blocked, answers may have arrived already. Let it read them first.
        scheduler.afterTick(() => this.#endTimeout());
      }
    });
  }

  #endTimeout(): void {
    if (this.#isTimeoutTheDeadline) this.#listener.onDeadline();
    else this.#listener.onTimeout();
  }

  get #isTimeoutTheDeadline(): boolean {
    return this.maxWaitMs === this.#context.timeoutMs;
  }
}
