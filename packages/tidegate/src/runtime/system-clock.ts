// The clock of this machine. It tells time that passes from changes of the wall clock, so that a changed wall clock
// neither fills nor empties a bucket. It reads the monotonic clock, and adds an offset:
//
//   now()      monotonic + wallOffsetMs     follows the wall clock
//   steady()   monotonic + steadyOffsetMs   only passes, also while the machine sleeps
//   steppedUs  how far now() has moved against steady() since the start

import { nodeModule } from "../platform/node-module.ts";
import type { Clock, SteadyClock } from "../ports/clock.ts";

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

  const wallOffsetAtStartMs = Date.now() - performance.now();
  /** The machine's uptime minus steady(). If the uptime runs ahead of that, the machine has slept. */
  let uptimeOffsetMs = uptimeMs() - performance.now();
  let wallOffsetMs = wallOffsetAtStartMs;
  let steadyOffsetMs = 0;
  let nextSyncMs = performance.now() + SYNC_INTERVAL_MS;
  /** The global `Date` at the last reading. Fake timers replace it, and later restore it. */
  let knownDate = Date;
  let isFake = hasFakeTimers();

  /** Updates both offsets if that is due, and returns the monotonic time to add them to. */
  function read(): number {
    const isOnlyWrapped = Date !== knownDate && !isFake && !hasFakeTimers();
    if (isOnlyWrapped) knownDate = Date;
    if (isFake || Date !== knownDate) return followDate();

    const monotonicMs = performance.now();
    if (monotonicMs > nextSyncMs) syncWithWallClock(monotonicMs);
    return monotonicMs;
  }

  function syncWithWallClock(monotonicMs: number): void {
    nextSyncMs = monotonicMs + SYNC_INTERVAL_MS;
    const trueOffsetMs = Date.now() - monotonicMs;
    const jumpMs = trueOffsetMs - wallOffsetMs;
    if (Math.abs(jumpMs) <= MAX_DRIFT_MS) return;

    // Either the wall clock was set, or the machine has slept. Sleep stops the monotonic clock, but not the uptime.
    const sleptMs = uptimeMs() - monotonicMs - uptimeOffsetMs - steadyOffsetMs;
    if (sleptMs > MIN_SLEEP_MS) steadyOffsetMs += Math.min(sleptMs, Math.max(jumpMs, 0));

    wallOffsetMs = trueOffsetMs;
    clock.steppedUs = Math.round((wallOffsetMs - wallOffsetAtStartMs - steadyOffsetMs) * 1_000);
  }

  /**
   * Like read(), under fake timers and at the first reading after them. Under fake timers, the monotonic time counts as
   * 0, so that the offsets hold the whole time.
   */
  function followDate(): number {
    // Advance the steady time as far as Date is ahead of this clock. Whole milliseconds keep the sums exact.
    const oldMonotonicMs = isFake ? 0 : performance.now();
    const wallMs = Date.now();
    const aheadMs = Math.max(wallMs - wallOffsetMs - oldMonotonicMs, 0);
    const steadyMs = Math.ceil(steadyOffsetMs + oldMonotonicMs + aheadMs);

    if (Date !== knownDate) isFake = hasFakeTimers();
    knownDate = Date;

    // Set the offsets so that they give these two times, on the monotonic time that applies from now on.
    const monotonicMs = isFake ? 0 : Math.floor(performance.now());
    wallOffsetMs = wallMs - monotonicMs;
    steadyOffsetMs = steadyMs - monotonicMs;
    if (!isFake) uptimeOffsetMs = uptimeMs() - steadyMs;

    const steppedUs = Math.round((wallMs - wallOffsetAtStartMs - steadyMs) * 1_000);
    if (Math.abs(steppedUs - clock.steppedUs) > 1_000 * MAX_DRIFT_MS) clock.steppedUs = steppedUs;
    return monotonicMs;
  }

  const clock = {
    steppedUs: 0,
    now() {
      // read() comes first, because it may change the offset.
      const monotonicMs = read();
      return Math.floor((wallOffsetMs + monotonicMs) * 1_000);
    },
    steady() {
      const monotonicMs = read();
      return Math.floor((steadyOffsetMs + monotonicMs) * 1_000);
    },
  };
  return clock;
}

/**
 * Fake timers mark their `Date`: Jest, Vitest and Sinon with `clock`, node:test with `isMock`. MockDate has a subclass.
 * Next.js only wraps the constructor.
 */
function hasFakeTimers(): boolean {
  return "clock" in Date || "isMock" in Date || "now" in Object.getPrototypeOf(Date);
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
