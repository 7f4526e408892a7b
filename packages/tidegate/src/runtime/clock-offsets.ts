// The system clock reads the monotonic time, and adds one of two offsets to it: for the wall-clock time, or for the
// "steady" time, which only passes. This file updates them when the wall clock is set or the machine has slept.

import { nodeModule } from "../platform/node-module.ts";

/** Smaller differences between two clocks are drift, and are ignored. */
const MAX_DRIFT_MS = 50;
/** Some systems round their uptime to seconds, so a shorter sleep cannot be told from that. */
const MIN_SLEEP_MS = 1_000;

export class Offsets {
  /** The wall-clock time minus the monotonic time. */
  wallMs: number;
  /** The steady time minus the monotonic time. It grows while the machine sleeps. */
  steadyMs = 0;
  /** The sum of all *steps*: the changes of the wall clock that were not time passing. */
  steppedUs = 0;

  readonly #wallOffsetAtStartMs: number;
  /** The machine's uptime minus the steady time. If the uptime runs ahead of that, the machine has slept. */
  #uptimeAheadMs: number;

  constructor(monotonic: { now(): number }) {
    this.#wallOffsetAtStartMs = Date.now() - monotonic.now();
    this.#uptimeAheadMs = uptimeMs() - monotonic.now();
    this.wallMs = this.#wallOffsetAtStartMs;
  }

  /**
   * If the wall clock has jumped, it was set, or the machine has slept. Sleep stops the monotonic clock, but not the
   * uptime. So if the wall clock is 60 s ahead and the uptime 45 s, the machine slept 45 s, and 15 s are a step.
   */
  syncWithWallClock(monotonicMs: number): void {
    const newWallOffsetMs = Date.now() - monotonicMs;
    const jumpMs = newWallOffsetMs - this.wallMs;
    if (Math.abs(jumpMs) <= MAX_DRIFT_MS) return;

    const sleptMs = uptimeMs() - monotonicMs - this.#uptimeAheadMs - this.steadyMs;
    if (sleptMs > MIN_SLEEP_MS) this.steadyMs += Math.min(sleptMs, Math.max(jumpMs, 0));

    this.wallMs = newWallOffsetMs;
    this.steppedUs = this.#measureStepsUs();
  }

  /**
   * For fake timers: sets the clock to `Date`, and counts a jump forward as time that has passed. The monotonic time
   * may change its base at this moment, from `oldMonotonicMs` to `newMonotonicMs`.
   */
  jumpToDate(oldMonotonicMs: number, newMonotonicMs: number): void {
    const dateMs = Date.now();
    const passedMs = Math.max(dateMs - this.wallMs - oldMonotonicMs, 0);
    // Whole milliseconds keep the sums exact.
    const steadyTimeMs = Math.ceil(this.steadyMs + oldMonotonicMs + passedMs);
    this.wallMs = dateMs - newMonotonicMs;
    this.steadyMs = steadyTimeMs - newMonotonicMs;

    const steppedUs = this.#measureStepsUs();
    if (Math.abs(steppedUs - this.steppedUs) > 1_000 * MAX_DRIFT_MS) this.steppedUs = steppedUs;
  }

  /** Fake timers move the steady time, but not the uptime. Their difference must not be taken for sleep afterwards. */
  realignUptime(monotonicMs: number): void {
    this.#uptimeAheadMs = uptimeMs() - (this.steadyMs + monotonicMs);
  }

  #measureStepsUs(): number {
    return Math.round((this.wallMs - this.#wallOffsetAtStartMs - this.steadyMs) * 1_000);
  }
}

/** Returns the time since the machine started, or 0 on a platform without it. Then time asleep does not count. */
function uptimeMs(): number {
  return 1_000 * (nodeModule("os")?.uptime() ?? 0);
}
