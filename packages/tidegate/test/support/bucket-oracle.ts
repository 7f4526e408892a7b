// An independent bucket in exact integers, against which tests compare token and leaky buckets, and random rules for
// them.
//
// It follows GCRA, the generic cell rate algorithm, whose only state is the "arrival time": the instant at which the
// bucket is full again. Each unit that is taken moves it ahead by periodMs / units. To avoid that fraction, all times
// are multiplied by `units`.

import { fc } from "tidegate-test-support/fast-check";
import { MAX_UNITS } from "../../src/options/options.ts";

/** A bucket of `capacity` units. `units` return every `periodMs`. */
export interface Rule {
  readonly capacity: number;
  readonly units: number;
  readonly periodMs: number;
}

const DAY_MS = 86_400_000;
const MONTH_MS = 30 * DAY_MS;

/** The products that a bucket's arithmetic must keep exact, and the longest time to fill. */
const MAX_PRODUCT = 2 ** 52;
const MAX_FILL_MS = 36_500 * DAY_MS;
/** The largest `units` whose product with a capacity of a billion stays within MAX_PRODUCT. */
const MAX_UNITS_FOR_BILLION = 4_503_599;

/** Whether a rule is within both bounds, once its rate per microsecond is reduced to lowest terms. */
function isAccepted({ capacity, units, periodMs }: Rule): boolean {
  const reducedUnits = units / greatestCommonDivisor(units, 1_000 * periodMs);
  const fillMs = (capacity * periodMs) / units;
  return capacity * reducedUnits <= MAX_PRODUCT && fillMs <= MAX_FILL_MS;
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}

/** Rules as people write them, and some of any kind. */
export const ruleArbitrary: fc.Arbitrary<Rule> = fc
  .record({
    capacity: fc.oneof(fc.integer({ min: 1, max: 30 }), fc.integer({ min: 1, max: 1_000_000 })),
    units: fc.oneof(fc.integer({ min: 1, max: 100 }), fc.constantFrom(999_983, 1_000_000)),
    periodMs: fc.oneof(
      fc.constantFrom(1, 1_000, 60_000, 3_600_000, MONTH_MS),
      fc.integer({ min: 1, max: 100_000 }),
    ),
  })
  .filter(isAccepted);

/** Rules with the largest allowed numbers: 999 trillion units, a century to fill, millions of units per tick. */
export const largeRuleArbitrary: fc.Arbitrary<Rule> = fc
  .oneof(
    fc.record({
      capacity: fc.oneof(fc.constant(MAX_UNITS), fc.integer({ min: 1, max: MAX_UNITS })),
      units: fc.constantFrom(1_000, 2_000, 3_000, 4_000, 1_000_000_000_000),
      periodMs: fc.constantFrom(1, 2, MONTH_MS),
    }),
    fc.record({
      capacity: fc.oneof(fc.constant(1_000_000_000), fc.integer({ min: 1, max: 1_000_000_000 })),
      units: fc.oneof(
        fc.integer({ min: 1, max: MAX_UNITS_FOR_BILLION }),
        fc.constantFrom(3, 7, MAX_UNITS_FOR_BILLION, 999_999_999_989, 9_999_999_999_999),
      ),
      periodMs: fc.oneof(
        fc.constantFrom(1, 3, 1_000, DAY_MS, MAX_FILL_MS),
        fc.integer({ min: 1, max: MAX_FILL_MS }),
      ),
    }),
  )
  .filter(isAccepted);

/** An instant in microseconds, times the units of the rate. */
export type Scaled = bigint;

/** Creates a full bucket. In scaled time, a microsecond lasts for `perUs`, and a unit returns after `period`. */
export function createBucketOracle({ capacity, units, periodMs }: Rule) {
  const perUs = BigInt(units);
  const period = BigInt(periodMs) * 1_000n;
  const timeToFill = BigInt(capacity) * period;
  let arrival: Scaled = 0n;

  /** Divided by `period`, this is the number of units in use. */
  const timeUntilFull = (nowUs: number) => {
    const untilFull = arrival - BigInt(nowUs) * perUs;
    return untilFull > 0n ? untilFull : 0n;
  };

  return {
    perUs,
    period,
    /** Takes `cost` units if they are available. Returns when a queue would let them leave; undefined if denied. */
    take(nowUs: number, cost: number): Scaled | undefined {
      const untilFull = timeUntilFull(nowUs);
      if (cost > 0 && untilFull + BigInt(cost) * period > timeToFill) return undefined;

      const departure = BigInt(nowUs) * perUs + untilFull;
      if (cost > 0) arrival = departure + BigInt(cost) * period;
      return departure;
    },
    remaining: (nowUs: number) => Number((timeToFill - timeUntilFull(nowUs)) / period),
    resetAfterMs: (nowUs: number) => Number(ceilDivide(timeUntilFull(nowUs), perUs * 1_000n)),
    /** Milliseconds from now until an instant, rounded up. */
    msUntil: (instant: Scaled, nowUs: number) => {
      return Number(ceilDivide(instant - BigInt(nowUs) * perUs, perUs * 1_000n));
    },
  };
}

/** Divides non-negative numbers, rounding up. */
export function ceilDivide(dividend: bigint, divisor: bigint): bigint {
  return (dividend + divisor - 1n) / divisor;
}
