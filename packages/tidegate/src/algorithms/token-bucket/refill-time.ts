// Converts exactly between units and the time in which a bucket regains them. A time is whole microseconds and a
// "rest", in 1 / limit.units of a microsecond. At 3/s, two units take 666,666 µs and a rest of 2 thirds.

import type { BucketLimit } from "./bucket-limit.ts";

/** Returns the time in which `count` units return, rounded down to whole microseconds. */
export function refillUs(limit: BucketLimit, count: number): number {
  return count * limit.wholeUs + (count * limit.partUs - refillRest(limit, count)) / limit.units;
}

/** Returns the rest that refillUs() rounds off. */
export function refillRest(limit: BucketLimit, count: number): number {
  return (count * limit.partUs) % limit.units;
}

/** Returns the fewest units whose refill takes at least `us` microseconds and a `rest`. */
export function unitsCovering(limit: BucketLimit, us: number, rest: number): number {
  // Estimate with floating point, and then correct its rounding with integers.
  let count = Math.ceil((us + rest / limit.units) / (limit.periodUs / limit.units));
  while (!refillCovers(limit, count, us, rest)) count += 1;
  while (count > 0 && refillCovers(limit, count - 1, us, rest)) count -= 1;
  return count;
}

/** Whether the refill of `count` units takes at least `us` microseconds and a `rest`. */
export function refillCovers(limit: BucketLimit, count: number, us: number, rest: number): boolean {
  const countUs = refillUs(limit, count);
  return countUs > us || (countUs === us && refillRest(limit, count) >= rest);
}
