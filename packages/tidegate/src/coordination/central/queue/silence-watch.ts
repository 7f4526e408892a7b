// Calls may wait beyond their timeout only while the store is busy, that is, while it keeps answering at full load.
// This file notices if it falls silent instead. One timer serves thousands of waiting cohorts of calls.

import { afterSteps } from "../../../ports/timer.ts";
import { busyAnswersOf, isBusySince, type Load, type Timing } from "./cohort-context.ts";

export interface SilenceListener {
  /** Called after each whole timeout in which the store was not busy. */
  onSilence(): void;
}

interface WatchOptions extends Timing {
  readonly load?: Load;
}

/** The timer runs only while there is a listener. */
export class SilenceWatch {
  readonly #timeoutMs: number;
  readonly #options: WatchOptions;
  readonly #listeners = new Set<SilenceListener>();
  #cancelTimer: (() => void) | undefined;

  constructor(timeoutMs: number, options: WatchOptions) {
    this.#timeoutMs = timeoutMs;
    this.#options = options;
  }

  add(listener: SilenceListener): void {
    this.#listeners.add(listener);
    if (this.#listeners.size === 1) this.#watchNextTimeout();
  }

  delete(listener: SilenceListener): void {
    const wasListening = this.#listeners.delete(listener);
    if (wasListening && this.#listeners.size === 0) this.#cancelTimer?.();
  }

  #watchNextTimeout(): void {
    const { timer, scheduler, load } = this.#options;
    const busyAnswers = busyAnswersOf(load);

    this.#cancelTimer = afterSteps(timer, this.#timeoutMs, () => {
      this.#watchNextTimeout();

      // If this process was blocked, answers may have arrived already. Let it read them first.
      scheduler.afterTick(() => {
        if (isBusySince(load, busyAnswers)) return;
        for (const listener of this.#listeners) listener.onSilence();
      });
    });
  }
}
