// Turns the capacity and the rate of a bucket into the integers with which arithmetic.ts computes.
//
// Example: at 3/s, a unit returns every 333,333⅓ microseconds. A double cannot hold that exactly, so the bucket has
// `wholeUs` 333,333 and `partUs` 1, which counts thirds of a microsecond because the rate has 3 `units`.

import type { LimitBase } from "../limit-base.ts";

/** The numbers of a token bucket or a leaky bucket. Their states mean the same. */
export interface BucketLimit extends LimitBase {
  /** Capacity, in units. */
  readonly limit: number;
  /** Microseconds from empty to full, rounded up. */
  readonly windowUs: number;
  /** The rate is `units` per `periodUs` microseconds, in lowest terms. */
  readonly periodUs: number;
  readonly units: number;
  /** One unit returns every wholeUs + partUs / units microseconds. */
  readonly wholeUs: number;
  /** The "rest" of that time, in 1 / `units` of a microsecond. It is 0 only if `units` is 1. */
  readonly partUs: number;
  /** The most units that a key can have in use, debt included: the capacity, or more if the arithmetic stays exact. */
  readonly unitsMax: number;
}

export interface TokenBucketLimit extends BucketLimit {
  readonly algorithm: "token-bucket";
}

/** A bucket of `capacity` that regains `units` every `periodUs` microseconds. */
interface BucketSettings {
  readonly capacity: number;
  readonly units: number;
  readonly periodUs: number;
  readonly name?: string | undefined;
  readonly soft?: boolean;
}

/** The numbers in a key's state. bucket-state.ts has their layout. */
const BUCKET_WIDTH = 2;

/** The largest product that the arithmetic may form. The sum of two is still exact in a double. */
export const MAX_EXACT = 2 ** 52;

/** The longest time to fill: 100 years of 365 days, in microseconds. */
export const MAX_FILL_US = 36_500 * 86_400_000_000;

/**
 * Computes the numbers of a bucket. `capacity × units` must not exceed MAX_EXACT, nor the time to fill MAX_FILL_US;
 * validateBucket() checks that.
 */
export function bucketOf(settings: BucketSettings): BucketLimit {
  const { capacity } = settings;
  const divisor = greatestCommonDivisor(settings.units, settings.periodUs);
  const units = settings.units / divisor;
  const periodUs = settings.periodUs / divisor;

  // The refill time of one unit, and that of the whole bucket, each in whole microseconds and a rest.
  const partUs = periodUs % units;
  const wholeUs = (periodUs - partUs) / units;
  const fillRest = (capacity * partUs) % units;
  const fillUs = capacity * wholeUs + (capacity * partUs - fillRest) / units;

  const maxExactUnits = Math.min(
    Math.floor(MAX_EXACT / units),
    Math.floor(MAX_FILL_US / (periodUs / units)),
  );
  return {
    name: settings.name,
    limit: capacity,
    windowUs: fillRest > 0 ? fillUs + 1 : fillUs,
    periodUs,
    units,
    wholeUs,
    partUs,
    unitsMax: Math.max(capacity, maxExactUnits),
    soft: settings.soft ?? false,
    // The rule names the format of a stored state.
    rule: `tb,${periodUs},${units},${capacity}`,
    width: BUCKET_WIDTH,
  };
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}
