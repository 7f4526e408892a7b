// The clock of this machine. It tells time that passes from changes of the wall clock, so that a changed wall clock
// neither fills nor empties a bucket, and notices if this process has paused.

import { nodeModule } from "../platform/node-module.ts";
import type { Clock, SteadyClock } from "../ports/clock.ts";

const REANCHOR_AFTER_MS = 1_000;
/** Smaller differences between two clocks are drift. */
const STEP_MS = 50;

/**
 * Creates the clock of this machine. It runs on the monotonic clock. If the wall clock differs by more than 50 ms,
 * because the machine slept or its wall clock was changed, the clock is set to it.
 *
 * Under fake timers, the clock follows only their `Date`. Each step forward is then time
 * that has passed, and each step back is a change of the wall clock.
 */
export function createSystemClock(): SteadyClock {
  // The global is a getter. Reading it on every call would take a tenth of the time of a check in memory.
  const { performance } = nodeModule("perf_hooks") ?? globalThis;
  const startMs = Date.now() - performance.now();
  let awakeMs = uptimeMs() - performance.now();
  let offsetMs = startMs;
  let sleptMs = 0;
  let nextAnchorMs = performance.now() + REANCHOR_AFTER_MS;
  let lastDate = Date;
  let isFake = hasFakeTimers();

  /** Updates both offsets, and returns the time to add them to. */
  function read(): number {
    if (Date !== lastDate && !isFake && !hasFakeTimers()) lastDate = Date;
    if (isFake || Date !== lastDate) return followDate();
    const monotonicMs = performance.now();
    if (monotonicMs > nextAnchorMs) anchor(monotonicMs);
    return monotonicMs;
  }

  function followDate(): number {
    const beforeMs = isFake ? 0 : performance.now();
    const wallMs = Date.now();
    // Whole milliseconds keep the sums exact.
    const steadyMs = Math.ceil(sleptMs + beforeMs + Math.max(wallMs - offsetMs - beforeMs, 0));
    if (Date !== lastDate) isFake = hasFakeTimers();
    lastDate = Date;
    const monotonicMs = isFake ? 0 : Math.floor(performance.now());
    offsetMs = wallMs - monotonicMs;
    sleptMs = steadyMs - monotonicMs;
    if (!isFake) awakeMs = uptimeMs() - steadyMs;
    const steppedUs = Math.round((wallMs - startMs - steadyMs) * 1_000);
    if (Math.abs(steppedUs - clock.steppedUs) > 1_000 * STEP_MS) clock.steppedUs = steppedUs;
    return monotonicMs;
  }

  function anchor(monotonicMs: number): void {
    nextAnchorMs = monotonicMs + REANCHOR_AFTER_MS;
    const wallMs = Date.now() - monotonicMs;
    const stepMs = wallMs - offsetMs;
    if (Math.abs(stepMs) <= STEP_MS) return;
    // The monotonic clock stands still while the machine sleeps. The uptime goes on; some systems round it to seconds.
    const asleepMs = uptimeMs() - monotonicMs - awakeMs - sleptMs;
    if (asleepMs > 1_000) sleptMs += Math.min(asleepMs, Math.max(stepMs, 0));
    offsetMs = wallMs;
    clock.steppedUs = Math.round((offsetMs - startMs - sleptMs) * 1_000);
  }

  const clock = {
    steppedUs: 0,
    now() {
      const monotonicMs = read();
      return Math.floor((offsetMs + monotonicMs) * 1_000);
    },
    steady() {
      const monotonicMs = read();
      return Math.floor((sleptMs + monotonicMs) * 1_000);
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
  let last = 0;
  return {
    now() {
      const wallUs = 1_000 * Date.now();
      last = last >= wallUs && last < wallUs + 999 ? last + 1 : wallUs;
      return last;
    },
  };
}

/** Returns the Date after a delay, for libraries that compare it with the wall clock. */
export function dateAfter(delayMs: number): Date {
  return new Date(Date.now() + delayMs);
}
