// Finds the calls with which a key crosses one of the `thresholds` of its policy, such as 80 % of a monthly quota.
//
// This needs no state of its own. A store returns the key's "levels", its spent units, before and after each atomic
// step, so exactly one step passes a threshold. Example: under a limit of 100, the step from 78 to 83 units crosses
// "80%", and the step from 83 to 85 does not. See docs/design/algorithms.md.

import { type CompiledLimit, windowEnd, windowStart } from "../algorithms/dispatch.ts";
import { periodStartOf } from "../algorithms/state/holds.ts";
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

interface PolicyKey {
  readonly policy: Policy;
  readonly key: string;
}

/**
 * Returns the thresholds that a step from the levels `before` to the levels `after` has reached.
 * @param stateOf returns the key's state. Most steps cross nothing, so it is only called for the period of a crossing.
 */
export function findCrossings(
  { policy, key }: PolicyKey,
  before: KeyLevels,
  after: KeyLevels,
  stateOf: () => State,
): Crossing[] {
  const crossings: Crossing[] = [];
  for (const [index, used] of after.entries()) {
    for (const threshold of thresholdsOf(policy, index)) {
      const units = unitsAt(threshold, policy.limits[index]!.limit);
      const wasReached = before[index]! >= units;
      if (wasReached || used < units) continue;

      const state = stateOfLimit(policy.limits, stateOf(), index);
      crossings.push(createCrossing({ policy, key }, state, { threshold, used }));
    }
  }
  return crossings;
}

/** Returns the thresholds of one limit. It is called for each level, and only a policy with thresholds has levels. */
function thresholdsOf({ thresholds }: Policy, limitIndex: number): readonly number[] {
  return thresholds![limitIndex]!;
}

/** Returns the fewest units that reach a share of a limit. */
export function unitsAt(share: number, limit: number): number {
  // In doubles, 0.07 × 100 is slightly above 7, and would be rounded up to 8. This factor removes such an error.
  const justBelowOne = 1 - 2 ** -51;
  return Math.ceil(share * limit * justBelowOne);
}

function createCrossing(
  { policy, key }: PolicyKey,
  state: State,
  { threshold, used }: Pick<Crossing, "threshold" | "used">,
): Crossing {
  const limit = policy.limits[state.index]!;
  const { start, end } = periodOf(limit, state);
  const nameWithoutUnit = policy.name.slice(0, policy.name.length - policy.suffix.length);
  return {
    policy: nameWithoutUnit,
    key,
    limitName: policy.limitNames[state.index]!,
    threshold,
    limit: limit.limit,
    used,
    periodStart: formatInstant(start),
    periodEnd: formatInstant(end),
  };
}

function periodOf(limit: CompiledLimit, state: State): { start: number; end: number } {
  const ownStart = periodStartOf(limit, state);
  if (ownStart !== undefined) return { start: ownStart, end: windowEnd(limit, state) };

  // A sliding window or a log has no periods, so it reports those of a fixed window of its length.
  const start = windowStart(limit, state.now);
  return { start, end: start + limit.windowUs };
}

/**
 * For a call whose units were rolled back: returns those of its crossings that the new `levels` still reach, with
 * `used` brought up to date. Other calls may have added units meanwhile, and none of them has reported the crossing.
 */
export function stillReached(
  crossings: readonly Crossing[],
  policy: Policy,
  levels: KeyLevels,
): Crossing[] {
  const reached: Crossing[] = [];
  for (const [index, used] of levels.entries()) {
    const ofLimit = crossings.filter(({ limitName }) => limitName === policy.limitNames[index]);
    for (const threshold of thresholdsOf(policy, index)) {
      const crossing = ofLimit.findLast((candidate) => candidate.threshold === threshold);
      if (crossing !== undefined && used >= unitsAt(threshold, crossing.limit)) {
        reached.push({ ...crossing, used });
      }
    }
  }
  return reached;
}
