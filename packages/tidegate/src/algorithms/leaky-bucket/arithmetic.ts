// The leaky bucket as a queue: units pass one by one at a fixed rate. An early request is allowed with a delay, and if
// `queue` units are waiting already, it is denied.
//
// Example: 10/s with a queue of 2. Of four requests at the same instant, three are allowed, with delays of 0, 100 and
// 200 ms. The fourth is denied.
//
// This is GCRA again, so the leaky bucket shares the state, the decisions and the Lua twin of a token bucket of
// queue + 1 units. Its theoretical arrival time (TAT) is the instant at which the next unit may pass. This file only
// adds the delay.
//
// Requests pass in the order in which they were allowed. A request that has passed keeps its slots in the queue until
// the time of its units is over. In any span of length s, at most rate × s units pass, plus the largest single cost.
// Delays in milliseconds are rounded up, which makes it rate × (s + 1 ms).
//
// Sources: ITU-T I.371 annex A; Turner, "New directions in communications" (1986).

import type { State } from "../state/state.ts";
import type { BucketLimit } from "../token-bucket/bucket-limit.ts";
import { fullAtOf, restOf } from "../token-bucket/bucket-state.ts";
import { refillRest, refillUs } from "../token-bucket/refill-time.ts";

/** Lets one unit pass every periodUs / units microseconds, while up to `limit` - 1 units wait. */
export interface LeakyBucketLimit extends BucketLimit {
  readonly algorithm: "leaky-bucket";
}

/**
 * Returns how long a request waits for its turn, in microseconds, rounded up. Its turn is the TAT without its own
 * units: they all pass together, and only later requests wait for them.
 * @param taken the units that the request has already added to the state; 0 for a new request.
 */
export function delayLeakyBucket(limit: LeakyBucketLimit, state: State, taken: number): number {
  const turnAt = fullAtOf(state) - refillUs(limit, taken);
  const roundUpUs = restOf(limit, state) > refillRest(limit, taken) ? 1 : 0;
  return Math.max(turnAt - state.now + roundUpUs, 0);
}

/**
 * A waiter whose cost takes less than FAST_US may start LEAD_US before its slot. Otherwise each gap would grow by a
 * round trip and a late timer, which halves a pace of 500/s.
 */
const FAST_US = 100_000;
const LEAD_US = 5_000;

/**
 * Returns the microseconds until a waiter, which is a job of `schedule()`, may take its slot. It does not join the
 * bucket's queue earlier, because it might give up meanwhile, and its slot would be lost.
 */
export function waitForSlot(limit: LeakyBucketLimit, state: State, cost: number): number {
  const leadUs = cost * limit.wholeUs < FAST_US ? LEAD_US : 0;
  return Math.max(delayLeakyBucket(limit, state, 0) - leadUs, 0);
}
