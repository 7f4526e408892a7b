// The clock by which overrides end. It notices when it is set back, because ended overrides may then apply again.

import type { SharedClock } from "../../cluster/shared-clock.ts";

/** A smaller step of the clock is not worth building all policies again. */
const STEP_BACK_MS = 1_000;

export class WatchedClock {
  readonly #clock: SharedClock;
  /** The highest reading since the clock was last set back. */
  #latestMs = 0;

  constructor(clock: SharedClock) {
    this.#clock = clock;
  }

  nowMs(): number {
    const nowMs = this.#clock.nowMs();
    this.#latestMs = Math.max(this.#latestMs, nowMs);
    return nowMs;
  }

  /** Returns true once for each time that the clock was set back. */
  noticeSetBack(): boolean {
    const nowMs = this.nowMs();
    const isSetBack = nowMs < this.#latestMs - STEP_BACK_MS;
    if (isSetBack) this.#latestMs = nowMs;
    return isSetBack;
  }
}
