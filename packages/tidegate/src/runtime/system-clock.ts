// The clock of this machine. It distinguishes time that passes from changes of the wall clock, so that setting the
// clock neither fills nor empties a bucket. It reads the monotonic clock, and adds an offset:
//
//   now()      monotonic + offsets.wallMs     follows the wall clock
//   steady()   monotonic + offsets.steadyMs   only passes, also while the machine sleeps
//   steppedUs  how far now() has moved against steady() since the start

import { nodeModule } from "../platform/node-module.ts";
import type { Clock, SteadyClock } from "../ports/clock.ts";
import { Offsets } from "./clock-offsets.ts";
import { FakeTimers } from "./fake-timers.ts";

/** The monotonic time of a clock under fake timers. It stands still, so that only `Date` moves the clock. */
const FROZEN_MS = 0;
/** The offsets are compared with the wall clock this often. */
const SYNC_INTERVAL_MS = 1_000;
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
