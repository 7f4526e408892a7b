// Computes how many units a node is leased: a share of the available units, in proportion to the demand of all nodes.
// Lua twin: stores/redis/lua/leases.lua.

import { type CompiledLimit, consumed, windowEnd } from "./dispatch.ts";
import { heldOf, type KeyHold, MAX_HOLDS } from "./holds.ts";
import { type State, stateOfLimit } from "./state.ts";

/** How long the demand of a node counts, in microseconds. */
export const DEMAND_US = 1_000_000;

/**
 * Sums up the holds on a key besides that of a node. With too many, demand and held units are underestimated, but no
 * more is leased than available.
 */
export function otherHolds(holds: readonly KeyHold[], node: string, now: number) {
  const kept = holds
    .filter((hold) => hold.name !== node && hold.until > now)
    .slice(0, MAX_HOLDS - 1);
  const isRecent = ({ at }: KeyHold) => at <= now && now - at < DEMAND_US;
  const demand = kept.filter(isRecent).reduce((sum, { want }) => sum + want, 0);
  return { kept, demand, held: heldOf(kept, now) };
}

/** Returns the units that all limits of a leasable policy have left; below 0 in debt. */
export function leftOf(limits: readonly CompiledLimit[], keyState: State): number {
  return limits.reduce((min, limit, index) => {
    return Math.min(min, limit.limit - consumed(limit, stateOfLimit(limits, keyState, index)));
  }, Number.POSITIVE_INFINITY);
}

/** Returns the microseconds until the first window of a limit ends; Infinity if none does. */
export function windowLeft(limits: readonly CompiledLimit[], keyState: State): number {
  return limits.reduce((min, limit, index) => {
    return Math.min(min, windowEnd(limit, stateOfLimit(limits, keyState, index)) - keyState.now);
  }, Number.POSITIVE_INFINITY);
}

/** The size of the lease that a node asks for. */
export interface LeaseSize {
  /** Units that the node can use soon; 0 if it only returns units. */
  readonly want: number;
  /** Fraction of the unclaimed units to add to the lease, 0 to 1. */
  readonly spare: number;
  /** The most units that the node can use while the lease lasts, added ones included. Default: no maximum. */
  readonly max?: number;
  /** The smallest grant that the node can use. If fewer units are available, it gets none. Default: 0. */
  readonly smallest?: number;
  /** Units that the node keeps. Default: 0. */
  readonly held?: number;
  /** Units that its waiting checks will spend. They go before the expected demand of other nodes. Default: 0. */
  readonly waiting?: number;
}

/**
 * Returns the number of units to lease to a node that wants some.
 * @param room units available.
 * @param min the units that the oldest waiting check lacks. It gets them if they are available.
 * @param demand units that all nodes want, this one included.
 * @param heldByOthers units in the leases of other nodes. Nothing comes on top once they hold as many as are left.
 */
export function computeGrant(
  room: number,
  size: LeaseSize,
  min: number,
  demand: number,
  heldByOthers = 0,
): number {
  const { want, spare, max = Number.POSITIVE_INFINITY, smallest = 0, waiting = 0, held = 0 } = size;
  const unclaimed = Math.max(room - demand - heldByOthers, 0);
  const granted =
    room > demand
      ? Math.min(want + Math.floor(spare * unclaimed), Math.max(want, max))
      : Math.min(want, Math.floor((room * want) / demand));
  if (room < smallest) return 0;
  const awaited = Math.min(waiting - held, want, room);
  return Math.max(granted, smallest, awaited, room >= min ? min : 0);
}
