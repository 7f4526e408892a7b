// The crossings of a policy's `thresholds`. They need no state: a store returns the levels of a key before and after
// each atomic step. See docs/decisions/0082-thresholds.md.

import type { Policy } from "./policy.ts";

/** The spent units of a key have reached one of the `thresholds` of its policy. */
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
}

/** By limit: the units in use, without those that reservations hold. Empty for a policy without thresholds. */
export type KeyLevels = readonly number[];

/** Returns the fewest units that reach a share of a limit. */
export function unitsAt(share: number, limit: number): number {
  // In doubles, 0.07 × 100 is above 7.
  return Math.ceil(share * limit * (1 - 2 ** -51));
}

/** Returns the thresholds that a step has reached. With no levels `before`, all that `after` reaches. */
export function crossingsOf(
  { name, suffix, limits, limitNames, thresholds }: Policy,
  key: string,
  before: KeyLevels,
  after: KeyLevels,
): Crossing[] {
  const policy = name.slice(0, name.length - suffix.length);
  const crossed: Crossing[] = [];
  for (const [index, used] of after.entries()) {
    const { limit } = limits[index]!;
    for (const threshold of thresholds![index]!) {
      const units = unitsAt(threshold, limit);
      if ((before[index] ?? 0) < units && used >= units)
        crossed.push({ policy, key, limitName: limitNames[index]!, threshold, limit, used });
    }
  }
  return crossed;
}

/** Returns the crossings whose thresholds later levels still reach, with their numbers. */
export function stillReached(
  earlier: readonly Crossing[],
  policy: Policy,
  levels: KeyLevels,
): Crossing[] {
  const isEarlier = ({ limitName, threshold }: Crossing) =>
    earlier.some(
      (crossing) => crossing.limitName === limitName && crossing.threshold === threshold,
    );
  return earlier.length === 0
    ? []
    : crossingsOf(policy, earlier[0]!.key, [], levels).filter(isEarlier);
}
