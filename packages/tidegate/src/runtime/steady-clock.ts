// Validates the clock of an application, and completes it. Besides the wall-clock time now(), a limiter needs
// steady(), which does not jump if somebody sets the clock, and `steppedUs`, the sum of all such changes.

import { optionError } from "../options/options.ts";
import type { Clock, SteadyClock } from "../ports/clock.ts";

/** Smaller differences between now() and steady() are jitter, not changes of the wall clock. */
const MAX_JITTER_US = 50_000;

/**
 * Throws if `clock` is set and now() does not return microseconds.
 * @throws TidegateError INVALID_OPTION naming `field`.
 */
export function validateClock(field: string, clock: Clock | undefined): void {
  if (clock === undefined) return;

  const expected = "a clock in whole microseconds, such as { now: () => 1_000 * Date.now() }";
  if (typeof clock?.now !== "function") throw optionError(field, expected, clock);
  const now = clock.now();
  if (!Number.isSafeInteger(now)) throw optionError(field, expected, now);

  // A test may start its clock at any time. But it will hardly choose a number that is today's time in another unit.
  // That means within 1 % of today in milliseconds, or within 2 s of it in seconds.
  const looksLikeMilliseconds = Math.abs(now / Date.now() - 1) < 0.01;
  if (looksLikeMilliseconds) throw optionError(field, expected, now, "milliseconds");

  const looksLikeSeconds = now !== 0 && Math.abs(now - Date.now() / 1_000) < 2;
  if (looksLikeSeconds) throw optionError(field, expected, now, "seconds");
}

/** Returns a clock that has now(), steady() and `steppedUs`. */
export function withSteady(clock: Clock): SteadyClock {
  if ("steppedUs" in clock) return clock as SteadyClock;
  if (clock.steady === undefined) return completeFromNow(clock);
  return completeFromNowAndSteady(clock, clock.steady.bind(clock));
}

/** For a clock with only now(). Each step forward is time that has passed, and each step back a change of the clock. */
function completeFromNow(clock: Clock): SteadyClock {
  let lastUs = clock.now();
  /** Sum of all steps back: 0 or negative. `steppedUs` catches up with it once they are more than jitter. */
  let backUs = 0;

  const steadyClock = {
    steppedUs: 0,
    steady: () => steadyClock.now() - backUs,
    now(): number {
      const now = clock.now();
      if (now < lastUs) backUs += now - lastUs;
      const unreportedUs = steadyClock.steppedUs - backUs;
      if (unreportedUs > MAX_JITTER_US) steadyClock.steppedUs = backUs;
      lastUs = now;
      return now;
    },
  };
  return steadyClock;
}

/** For a clock with now() and steady(). If the distance between them changes, the wall clock was set. */
function completeFromNowAndSteady(clock: Clock, steady: () => number): SteadyClock {
  const distanceAtStartUs = clock.now() - steady();

  const steadyClock = {
    steppedUs: 0,
    steady,
    now() {
      const now = clock.now();
      const steppedUs = now - steady() - distanceAtStartUs;
      if (Math.abs(steppedUs - steadyClock.steppedUs) > MAX_JITTER_US) {
        steadyClock.steppedUs = steppedUs;
      }
      return now;
    },
  };
  return steadyClock;
}
