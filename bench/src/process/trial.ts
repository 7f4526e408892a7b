// A contender's trial runs in an extra process, with the same file and arguments but with small limits. In the timed
// process, the trial's denials would change how V8 optimizes the code.

import { TRIAL_LIMIT } from "../verify.ts";

export const TRIAL_VARIABLE = "TIDEGATE_BENCH_TRIAL";

/** Whether this process runs a trial, and is never timed. */
export const IS_TRIAL = process.env[TRIAL_VARIABLE] === "1";

/** Returns the limit for this process: `timedLimit`, or a small one in a trial. */
export function chooseLimit(timedLimit: number): number {
  return IS_TRIAL ? TRIAL_LIMIT : timedLimit;
}
