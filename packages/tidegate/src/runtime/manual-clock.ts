import type { Clock } from "../ports/clock.ts";

/** A clock for tests. It stands still until it is moved. */
export interface ManualClock extends Clock {
  /** Moves the time forward. */
  advanceMs(milliseconds: number): void;
  /** Sets the date, in microseconds since the Unix epoch. It may be earlier than before. */
  setUs(microseconds: number): void;
}

/**
 * Creates a clock for tests, for the option `clock` of createLimiter(). By default, it starts at a whole day of 2026,
 * so that windows begin at once.
 */
export function manualClock(startUs = Date.UTC(2026, 0, 1) * 1_000): ManualClock {
  let nowUs = startUs;
  return {
    now: () => nowUs,
    advanceMs(milliseconds) {
      nowUs += Math.round(milliseconds * 1_000);
    },
    setUs(microseconds) {
      nowUs = microseconds;
    },
  };
}
