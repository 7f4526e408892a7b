import { type ManualClock, manualClock } from "tidegate";

export { type ManualClock, manualClock as createManualClock };

/** Creates a clock whose steps back a store cannot notice, like that of Redis. They reach the algorithms. */
export function createServerClock(startUs?: number): ManualClock {
  const clock = manualClock(startUs);
  return Object.assign(clock, { steady: clock.now, steppedUs: 0 });
}
