// Decides how long background work may block the event loop at a time.
//
// There is at most one such slice in each tick of the event loop. Under overload the ticks get long, and slices of a
// fixed length would fall behind. So we measure a tick during each write, and the next slice may take a share of it.

import { createPause, nextTick, type Timers } from "tidegate-control/base";

const MIN_SLICE_MS = 3;

export class SliceBudget {
  readonly #timers: Timers;
  /** Waits for one tick, and returns our share of its duration in milliseconds. */
  readonly #measureShare: () => Promise<number>;
  #shareMs = 0;

  constructor(timers: Timers) {
    this.#timers = timers;
    this.#measureShare = createPause(timers);
  }

  /** Returns the length of the next slice, if it takes this many shares of a tick. */
  sliceMs(shares: number): number {
    return Math.max(MIN_SLICE_MS, shares * this.#shareMs);
  }

  /**
   * Waits for a write. Meanwhile, we measure one tick of the event loop, without the wait for the disk. We resume only
   * at the end of a tick, or the next measurement would cover just a part of one.
   */
  async measureDuring(write: Promise<void>): Promise<void> {
    const [shareMs] = await Promise.all([
      this.#measureShare(),
      write.then(() => nextTick(this.#timers)),
    ]);
    this.#shareMs = shareMs;
  }
}
