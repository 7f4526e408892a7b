// Gives the units of one request back to a bucket. The units in use form a line, and return by themselves from its
// front. Example: at 1/s, A and then B take 5 units each at the time 0.
//
//   0 s           5 s           10 s
//   | A A A A A   | B B B B B   |      the bucket is full at 10 s
//   | B B B B B   |                    after a refund of A, it is full at 5 s
//
// A refund closes a gap in the line, so the instant by which a request's units return is no lasting name for them.
// A receipt has their "position" instead: that instant as if no gap had ever been closed. B's stays 10 s. `Refunds`
// records the position and the size of each gap, to convert between the two. All numbers are microseconds.

import { giveTokenBucket } from "../token-bucket/arithmetic.ts";
import type { BucketLimit } from "../token-bucket/bucket-limit.ts";
import { fullAtOf } from "../token-bucket/bucket-state.ts";
import { addRefund, instantOf, positionOf, type Refunds } from "./refunds.ts";
import type { State } from "./state.ts";

/**
 * A leaky bucket takes units back only if no later request has received a delay that rests on them.
 * @param mark the instant at which the bucket was to be full, just after they were taken.
 */
export function refundIfLastInQueue(
  limit: BucketLimit,
  state: State,
  units: number,
  mark: number,
): void {
  const isLastInQueue = hasUniqueInstants(limit) && mark === fullAtOf(state);
  if (isLastInQueue) giveTokenBucket(limit, state, units, mark);
}

/** Gives the units at a position back to a token bucket, and records that those behind them return earlier. */
export function refundAtPosition(
  limit: BucketLimit,
  state: State,
  units: number,
  position: number,
  refunds: Refunds,
): void {
  const isLast = position === lastPositionOf(state, refunds) && hasUniqueInstants(limit);
  const sizeUs = giveTokenBucket(limit, state, units, instantOf(refunds, position));

  // No receipt lies behind the units taken last, so their refund needs no record. Most keys then never get one.
  if (isLast && refunds.positions.length === 0) return;
  addRefund(refunds, position, sizeUs, state.now);
}

/** Gives the units taken last back to a token bucket, but at most as many as return by the instant `returnedBy`. */
export function refundLastUnits(
  limit: BucketLimit,
  state: State,
  units: number,
  returnedBy: number,
  refunds: Refunds,
): void {
  const lastPosition = lastPositionOf(state, refunds);
  const sizeUs = giveTokenBucket(limit, state, units, returnedBy);

  // Other receipts may cover some of these units. So the refund lies at their start, and counts for those too.
  addRefund(refunds, lastPosition - sizeUs, sizeUs, state.now);
}

/** Returns the position of the units taken last. */
function lastPositionOf(state: State, refunds: Refunds): number {
  return positionOf(refunds, Math.max(fullAtOf(state), state.now));
}

/** Instants are whole microseconds. If a unit returns in less, the units of different requests can share one. */
function hasUniqueInstants(limit: BucketLimit): boolean {
  return limit.wholeUs > 0;
}
