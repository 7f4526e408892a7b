// Leaky bucket as a queue: units pass one by one at a fixed rate. Early units wait for their turn; if `queue` units
// wait already, more are denied. Lua twin: that of the token bucket.
//
// Implemented as GCRA: the theoretical arrival time is when the next unit may pass. So it has the state of a token
// bucket of queue + 1 units, and decides as that does. Requests pass in the order in which they were allowed. In any
// span of length s, at most rate × s units pass, plus the largest single cost. Delays in milliseconds are rounded up,
// which makes it rate × (s + 1 ms). A request that has passed keeps its slots in the queue until the time of its units
// is over.
//
// Source: ITU-T I.371 annex A; Turner, "New directions in communications" (1986), as a queue.

import type { State } from "../state/state.ts";
import { type BucketLimit, refillPart, refillUs } from "../token-bucket/arithmetic.ts";

/** Lets one unit pass every periodUs / units microseconds, while up to `limit` - 1 units wait. */
export interface LeakyBucketLimit extends BucketLimit {
  readonly algorithm: "leaky-bucket";
}

/**
 * Returns how long a request waits for its turn, in microseconds, rounded up. `taken` is the number of its units in the
 * state; 0 for a new request. All units of a request pass together, and later requests wait for all of them.
 */
export function delayLeakyBucket(
  limit: LeakyBucketLimit,
  { numbers, at, now }: State,
  taken: number,
): number {
  const part = refillPart(limit, taken);
  const rest = numbers[at + 1]! % limit.units;
  const delay = numbers[at]! - refillUs(limit, taken) - now + (rest > part ? 1 : 0);
  return Math.max(delay, 0);
}

/**
 * A waiter whose cost takes less than FAST_US may start LEAD_US before its slot. Otherwise each gap would grow by a
 * round trip and a late timer, which halves a pace of 500/s.
 */
const FAST_US = 100_000;
const LEAD_US = 5_000;

/** Returns the microseconds until a waiter may take its slot. It does not queue, because it might give up meanwhile. */
export function waitForSlot(limit: LeakyBucketLimit, state: State, cost: number): number {
  const leadUs = cost * limit.wholeUs < FAST_US ? LEAD_US : 0;
  return Math.max(delayLeakyBucket(limit, state, 0) - leadUs, 0);
}
