// Gives the units of one request back to a bucket. The units in use form a line, and return by themselves from its
// front. Example: at 1/s, A and then B take 5 units each at the time 0.
//
//   0 s           5 s           10 s
//   | A A A A A   | B B B B B   |      the bucket is full at 10 s
//   | B B B B B   |                    after a refund of A, it is full at 5 s
//
// A refund closes a gap in the line, and moves the units behind it forward. So there are two scales, in microseconds:
//
//   instant    the time by which some units will have returned     for B: 10 s, and 5 s after the refund
//   position   the same time, as if no gap had ever been closed    for B: always 10 s
//
// The bucket works with instants. The receipt of a request has a position, which stays valid. `Refunds` lists the
// closed gaps, to convert between the two.

import { giveTokenBucket } from "../token-bucket/arithmetic.ts";
import type { BucketLimit } from "../token-bucket/bucket-limit.ts";
import { fullAtOf } from "../token-bucket/bucket-state.ts";
import { addRefund, instantOf, positionOf, type Refunds } from "./refunds.ts";
import type { State } from "./state.ts";

/**
 * Gives units back to a leaky bucket, but only those of its last request. A later request has already been told when
 * to start, and cannot move forward. So this bucket never has gaps, and its receipts have instants.
 */
export function refundIfLastInQueue(
  limit: BucketLimit,
  state: State,
  units: number,
  instant: number,
): void {
  const isLastInQueue = hasUniqueInstants(limit) && instant === fullAtOf(state);
  if (isLastInQueue) giveTokenBucket(limit, state, units, instant);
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
  const instant = instantOf(refunds, position);
  const gapUs = giveTokenBucket(limit, state, units, instant);

  // A gap at the end of the line moves nobody. Unless the key has a list of gaps already, we avoid starting one.
  const hasGaps = refunds.positions.length > 0;
  if (isLast && !hasGaps) return;
  addRefund(refunds, position, gapUs, state.now);
}

/** Gives the units taken last back to a token bucket, but at most as many as return by `latestInstant`. */
export function refundLastUnits(
  limit: BucketLimit,
  state: State,
  units: number,
  latestInstant: number,
  refunds: Refunds,
): void {
  const lastPosition = lastPositionOf(state, refunds);
  const gapUs = giveTokenBucket(limit, state, units, latestInstant);

  // We do not know whose units these were: the last 7 would be all of B's and 2 of A's. A gap moves only the receipts
  // at or behind its position. So we record it at its start, where it moves both, and no unit is given back twice.
  const gapStart = lastPosition - gapUs;
  addRefund(refunds, gapStart, gapUs, state.now);
}

/** Returns the position of the units taken last. */
function lastPositionOf(state: State, refunds: Refunds): number {
  return positionOf(refunds, Math.max(fullAtOf(state), state.now));
}

/** Instants are whole microseconds. If a unit returns in less, the units of different requests can share one. */
function hasUniqueInstants(limit: BucketLimit): boolean {
  return limit.wholeUs > 0;
}
