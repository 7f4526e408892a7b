// Tracks the changes of the wall clock that a memory store has followed. Its states contain instants, so they must move
// with the clock, or a step of an hour would end every window.

import type { ClockStep } from "../../algorithms/clock-step.ts";
import type { SteadyClock } from "../../ports/clock.ts";

export class ClockSteps {
  /** The clock's `steppedUs` at the last takeStep(). It has no getter, because every check reads it. */
  followedUs: number;
  readonly #clock: SteadyClock;
  /** How far the wall clock was set back, less the steps forward since. Never negative. */
  #setBackUs: number;

  constructor(clock: SteadyClock) {
    this.#clock = clock;
    this.followedUs = clock.steppedUs;
    this.#setBackUs = Math.max(-this.followedUs, 0);
  }

  /** Returns the change of the wall clock since the last call. */
  takeStep(now: number): ClockStep {
    const us = this.#clock.steppedUs - this.followedUs;
    this.followedUs += us;

    // A step forward may only undo an earlier step back, and that part of it must not open new windows. If the clock
    // was set back by 60 s and now jumps ahead by 90 s, only the last 30 s are new time.
    const from = now - us;
    const undoneTo = from + Math.min(us, this.#setBackUs);
    this.#setBackUs = Math.max(this.#setBackUs - us, 0);
    return { us, from, undoneTo };
  }
}
