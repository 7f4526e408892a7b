// Computes how many units a node is leased: a share of the available units, in proportion to the demand of all nodes.
// Lua twin: stores/redis/lua/leases.lua.

import { type CompiledLimit, consumed, windowEnd } from "./dispatch.ts";
import { type State, stateOfLimit } from "./state.ts";

/** How long the demand of a node counts, in microseconds. */
export const DEMAND_US = 1_000_000;

/**
 * Maximum number of nodes tracked per key. With more, the demand is underestimated, but no more is leased than
 * available.
 */
const MAX_DEMANDS = 128;

/** Units that a node requested for a key, and when. */
export interface NodeDemand {
  readonly node: string;
  readonly units: number;
  readonly at: number;
}

/** Records the demand of a node. Returns the total demand for the key, and the demands to store. */
export function noteDemand(
  known: readonly NodeDemand[],
  node: string,
  units: number,
  now: number,
): { readonly demand: number; readonly demands: readonly NodeDemand[] } {
  const demands = known.filter((one) => {
    const age = now - one.at;
    return one.node !== node && age >= 0 && age < DEMAND_US;
  });
  demands.length = Math.min(demands.length, MAX_DEMANDS - 1);
  const demand = demands.reduce((sum, one) => sum + one.units, units);
  if (units > 0) demands.push({ node, units, at: now });
  return { demand, demands };
}

/** Returns the units that all limits of a leasable policy have left; below 0 in debt. */
export function leftOf(limits: readonly CompiledLimit[], key: State): number {
  return limits.reduce((least, one, index) => {
    return Math.min(least, one.limit - consumed(one, stateOfLimit(limits, key, index)));
  }, Number.POSITIVE_INFINITY);
}

/** Returns the microseconds until the first window of a limit ends; Infinity if none does. */
export function windowLeft(limits: readonly CompiledLimit[], key: State): number {
  return limits.reduce((least, one, index) => {
    return Math.min(least, windowEnd(one, stateOfLimit(limits, key, index)) - key.now);
  }, Number.POSITIVE_INFINITY);
}

/** The size of the lease that a node asks for. */
export interface LeaseSize {
  /** Units that the node can use soon; 0 if it only returns units. */
  readonly want: number;
  /** Fraction of the unclaimed units to add to the lease, 0 to 1. */
  readonly spare: number;
  /** The most units that the node can use while the lease lasts, added ones included. Default: no maximum. */
  readonly most?: number;
}

/**
 * Returns the number of units to lease to a node that wants some.
 * @param room units available.
 * @param least the smallest useful lease.
 * @param demand units that all nodes want, this one included.
 */
export function grantOf(room: number, size: LeaseSize, least: number, demand: number): number {
  const { want, spare, most = Number.POSITIVE_INFINITY } = size;
  const granted =
    room > demand
      ? Math.min(want + Math.floor(spare * (room - demand)), Math.max(want, most))
      : Math.min(want, Math.floor((room * want) / demand));
  return granted < least && room >= least ? least : granted;
}
