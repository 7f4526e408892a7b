// The crossings of a policy's `thresholds`. They need no state: a store returns the levels of a key before and after
// each atomic step. See docs/design/algorithms.md.

import { windowEnd, windowStart } from "../algorithms/dispatch.ts";
import { startOf } from "../algorithms/state/holds.ts";
import { formatInstant, type State, stateOfLimit } from "../algorithms/state/state.ts";
import type { Policy } from "./policy.ts";

/** A key has reached one of the `thresholds` of its policy. */
export interface Crossing {
  /** Name of the policy. */
  readonly policy: string;
  /** The key as it is counted. */
  readonly key: string;
  /** Name of the limit. */
  readonly limitName: string;
  /** The share that was reached: 0.8 for "80%". */
  readonly threshold: number;
  /** Size of the limit, in units. */
  readonly limit: number;
  /** Spent units afterwards. They may exceed the limit. */
  readonly used: number;
  /**
   * Start of the period, in ISO 8601 and UTC. Use it to drop repeated events. A sliding window or a log has the periods
   * of a fixed window of its length.
   */
  readonly periodStart: string;
  /** End of that period. */
  readonly periodEnd: string;
}

/** By limit: the units in use, without those that reservations hold. Empty for a policy without thresholds. */
export type KeyLevels = readonly number[];

/** Returns the fewest units that reach a share of a limit. */
export function unitsAt(share: number, limit: number): number {
  // In doubles, 0.07 × 100 is above 7.
  return Math.ceil(share * limit * (1 - 2 ** -51));
}

interface PolicyKey {
  readonly policy: Policy;
  readonly key: string;
}

/** Returns the thresholds that a step has reached. @param stateOf returns the key's state, for its periods. */
export function findCrossings(
  { policy, key }: PolicyKey,
  before: KeyLevels,
  after: KeyLevels,
  stateOf: () => State,
): Crossing[] {
  const crossed: Crossing[] = [];
  for (const [index, used] of after.entries()) {
    for (const threshold of policy.thresholds![index]!) {
      const units = unitsAt(threshold, policy.limits[index]!.limit);
      if (before[index]! >= units || used < units) continue;
      const state = stateOfLimit(policy.limits, stateOf(), index);
      crossed.push(createCrossing({ policy, key }, state, { threshold, used }));
    }
  }
  return crossed;
}

function createCrossing(
  { policy, key }: PolicyKey,
  state: State,
  { threshold, used }: Pick<Crossing, "threshold" | "used">,
): Crossing {
  const { name, suffix, limits, limitNames } = policy;
  const limit = limits[state.index]!;
  const ownStart = startOf(limit, state);
  const start = ownStart ?? windowStart(limit, state.now);
  return {
    policy: name.slice(0, name.length - suffix.length),
    key,
    limitName: limitNames[state.index]!,
    threshold,
    limit: limit.limit,
    used,
    periodStart: formatInstant(start),
    periodEnd: formatInstant(
      ownStart === undefined ? start + limit.windowUs : windowEnd(limit, state),
    ),
  };
}

/** Returns the crossings whose thresholds later levels still reach, with their numbers. */
export function stillReached(
  earlier: readonly Crossing[],
  { limitNames, thresholds }: Policy,
  levels: KeyLevels,
): Crossing[] {
  return levels.flatMap((used, index) =>
    thresholds![index]!.flatMap((share) => {
      const crossing = earlier.findLast(
        ({ limitName, threshold }) => limitName === limitNames[index] && threshold === share,
      );
      return crossing && used >= unitsAt(share, crossing.limit) ? [{ ...crossing, used }] : [];
    }),
  );
}
