// The clock of this machine. It distinguishes time that passes from changes of the wall clock, so that setting the
// clock neither fills nor empties a bucket. It reads the monotonic clock, and adds an offset:
//
//   now()      monotonic + offsets.wallMs     follows the wall clock
//   steady()   monotonic + offsets.steadyMs   only passes, also while the machine sleeps
//   steppedUs  how far now() has moved against steady() since the start

import { nodeModule } from "../platform/node-module.ts";
import type { Clock, SteadyClock } from "../ports/clock.ts";
import { FakeTimers } from "./fake-timers.ts";

/** The monotonic time of a clock under fake timers. It stands still, so that only `Date` moves the clock. */
const FROZEN_MS = 0;
/** The offsets are compared with the wall clock this often. */
const SYNC_INTERVAL_MS = 1_000;
/** Smaller differences between two clocks are drift, and are ignored. */
const MAX_DRIFT_MS = 50;
/** Some systems round their uptime to seconds, so a shorter sleep cannot be told from that. */
const MIN_SLEEP_MS = 1_000;

/**
 * Creates the clock of this machine. Under the fake timers of a test, it follows only their `Date`. Each step forward
 * is then time that has passed, and each step back is a change of the wall clock.
 */
export function createSystemClock(): SteadyClock {
  // The global is a getter. Reading it on every call would take a tenth of the time of a check in memory.
  const { performance } = nodeModule("perf_hooks") ?? globalThis;

  const offsets = new Offsets(performance);
  const fakeTimers = new FakeTimers();
  let nextSyncMs = performance.now() + SYNC_INTERVAL_MS;

  /** Updates the offsets if that is due, and returns the monotonic time to add them to. */
  function syncAndReadMs(): number {
    const wasFake = fakeTimers.wereOn;
    const isFake = fakeTimers.detect();
    if (isFake) return readUnderFakeTimers(wasFake ? FROZEN_MS : performance.now());
    if (wasFake) return readAfterFakeTimers();

    const monotonicMs = performance.now();
    if (monotonicMs > nextSyncMs) {
      nextSyncMs = monotonicMs + SYNC_INTERVAL_MS;
      offsets.syncWithWallClock(monotonicMs);
      clock.steppedUs = offsets.steppedUs;
    }
    return monotonicMs;
  }

  /** @param oldMonotonicMs the real monotonic time at the first fake reading; FROZEN_MS at each later one. */
  function readUnderFakeTimers(oldMonotonicMs: number): number {
    offsets.jumpToDate(oldMonotonicMs, FROZEN_MS);
    clock.steppedUs = offsets.steppedUs;
    return FROZEN_MS;
  }

  /** The test has removed its fake timers, so the real monotonic clock takes over again. */
  function readAfterFakeTimers(): number {
    const monotonicMs = Math.floor(performance.now());
    offsets.jumpToDate(FROZEN_MS, monotonicMs);
    offsets.realignUptime(monotonicMs);
    clock.steppedUs = offsets.steppedUs;
    return monotonicMs;
  }

  const clock = {
    steppedUs: 0,
    now() {
      // This call comes first, because it may change the offset.
      const monotonicMs = syncAndReadMs();
      return Math.floor((offsets.wallMs + monotonicMs) * 1_000);
    },
    steady() {
      const monotonicMs = syncAndReadMs();
      return Math.floor((offsets.steadyMs + monotonicMs) * 1_000);
    },
  };
  return clock;
}

/** The differences between the monotonic clock and the two times of a system clock. */
class Offsets {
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

/**
 * Creates a clock on which all processes of a machine agree; those of createSystemClock() drift apart. It has the
 * wall clock's milliseconds, and counts its readings within each, so that two events have an order.
 */
export function createWallClock(): Clock {
  let lastUs = 0;
  return {
    now() {
      const wallUs = 1_000 * Date.now();
      const isSameMillisecond = lastUs >= wallUs && lastUs < wallUs + 999;
      lastUs = isSameMillisecond ? lastUs + 1 : wallUs;
      return lastUs;
    },
  };
}

/** Returns the Date after a delay, for libraries that compare it with the wall clock. */
export function dateAfter(delayMs: number): Date {
  return new Date(Date.now() + delayMs);
}
