// The stored state of a bucket. A key has three values:
//
// - Its theoretical arrival time (TAT): the instant at which its bucket is full again, in whole microseconds.
// - The "rest" that was rounded off, in 1 / limit.units of a microsecond. At 3/s, one unit takes 333,333 µs and a rest
//   of 1 third, so the rate never drifts.
// - Its "peak": the units in use after the last take or refund, rounded up. Since then, the bucket has only refilled.
//   Version 0.1 stored at least the capacity here, so its buckets count as just emptied.
//
// They are stored as two integers, from numbers[at] on. The rest is below limit.units, so it shares the second one with
// the peak: at 3/s, a peak of 10 and a rest of 2 are stored as 10 × 3 + 2.
// A bucket is unused if both integers are 0, or if its TAT is not after `now`.

import type { State } from "../state/state.ts";
import type { BucketLimit } from "./bucket-limit.ts";

const TAT = 0;
const PEAK_AND_REST = 1;

/** Returns the TAT in whole microseconds. */
export function fullAtOf({ numbers, at }: State): number {
  return numbers[at + TAT]!;
}

export function restOf(limit: BucketLimit, { numbers, at }: State): number {
  return numbers[at + PEAK_AND_REST]! % limit.units;
}

export function peakOf(limit: BucketLimit, { numbers, at }: State): number {
  // For most rates, `units` is 1. Skipping the divisions then saves a quarter of a check's time.
  const packed = numbers[at + PEAK_AND_REST]!;
  return limit.units === 1 ? packed : Math.floor(packed / limit.units);
}

/**
 * Returns the most units that can be in use: the capacity, or more if a charge has put the key in debt. A TAT that is
 * farther ahead than this allows shows that the clock was stepped back.
 */
export function ceilingOf(limit: BucketLimit, state: State): number {
  return Math.max(peakOf(limit, state), limit.limit);
}

/** Writes all three values. They are separate arguments for speed. */
export function writeState(
  limit: BucketLimit,
  { numbers, at }: State,
  tat: number,
  rest: number,
  peak: number,
): void {
  numbers[at + TAT] = tat;
  numbers[at + PEAK_AND_REST] = peak * limit.units + rest;
}

/** Replaces the TAT, and keeps the rest and the peak. */
export function setFullAt({ numbers, at }: State, tat: number): void {
  numbers[at + TAT] = tat;
}

/** Moves the TAT along with a change of the wall clock by `us`. */
export function followClockTokenBucket({ numbers, at }: State, us: number): void {
  if (numbers[at + TAT] !== 0) {
    numbers[at + TAT]! += us;
  }
}

/** Whether the peak of a state, such as one from a peer, is small enough for exact arithmetic. */
export function isInRange(limit: BucketLimit, { numbers, at }: State): boolean {
  return numbers[at + PEAK_AND_REST]! < (limit.unitsMax + 1) * limit.units;
}
