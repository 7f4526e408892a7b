import { type ManualClock, manualClock } from "tidegate";

export type { ManualClock };

/** Creates the library's manual clock, with a start in microseconds. */
export function createManualClock(startUs?: number): ManualClock {
  const clock = manualClock();
  if (startUs !== undefined) clock.setUs(startUs);
  return clock;
}

/** Creates a clock whose steps back a store cannot notice, like that of Redis. They reach the algorithms. */
export function createServerClock(startUs?: number): ManualClock {
  const clock = createManualClock(startUs);
  return Object.assign(clock, { steady: clock.now, steppedUs: 0 });
}
