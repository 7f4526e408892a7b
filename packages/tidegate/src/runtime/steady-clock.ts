// Checks the clock of an application, and adds the parts that it lacks.

import { optionError } from "../options/options.ts";
import type { Clock, SteadyClock } from "../ports/clock.ts";

/** Smaller differences between now() and steady() are jitter, not changes of the wall clock. */
const STEP_US = 50_000;

/**
 * Throws if `clock` is set and now() does not return microseconds.
 * @throws TidegateError INVALID_OPTION naming `field`.
 */
export function validateClock(field: string, clock: Clock | undefined): void {
  if (clock === undefined) return;
  const expected = "a clock in whole microseconds, such as { now: () => 1_000 * Date.now() }";
  if (typeof clock?.now !== "function") throw optionError(field, expected, clock);
  const now: unknown = clock.now();
  if (!Number.isSafeInteger(now)) throw optionError(field, expected, now);
  // A test may start its clock at any time, but hardly in the three weeks of 1970 that are today's milliseconds.
  if (Math.abs((now as number) / Date.now() - 1) < 0.01) {
    throw optionError(field, expected, now, "milliseconds");
  }
  if (now !== 0 && Math.abs((now as number) - Date.now() / 1_000) < 2)
    throw optionError(field, expected, now, "seconds");
}

/**
 * Returns a clock with all parts. If `clock` has no steady(), all time that now() steps forward has passed, and each
 * step back is a change of the wall clock.
 */
export function withSteady(clock: Clock): SteadyClock {
  if ("steppedUs" in clock) return clock as SteadyClock;
  return clock.steady === undefined
    ? withoutStepsBack(clock)
    : withSteps(clock, clock.steady.bind(clock));
}

function withoutStepsBack(clock: Clock): SteadyClock {
  let last = clock.now();
  /** Sum of all steps back, below 0. */
  let backUs = 0;
  const steadyClock = {
    steppedUs: 0,
    steady: () => steadyClock.now() - backUs,
    now(): number {
      const now = clock.now();
      if (now < last) backUs += now - last;
      if (steadyClock.steppedUs - backUs > STEP_US) steadyClock.steppedUs = backUs;
      last = now;
      return now;
    },
  };
  return steadyClock;
}

function withSteps(clock: Clock, steady: () => number): SteadyClock {
  const startUs = clock.now() - steady();
  const steadyClock = {
    steppedUs: 0,
    steady,
    now() {
      const now = clock.now();
      const steppedUs = now - steady() - startUs;
      if (Math.abs(steppedUs - steadyClock.steppedUs) > STEP_US) steadyClock.steppedUs = steppedUs;
      return now;
    },
  };
  return steadyClock;
}
