// Random limits of every algorithm, for properties that all of them share. Most are small, so that a short history
// exhausts them. A hard limit denies a request that exceeds it, and a soft one lets it pass.

import {
  type AlgorithmName,
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { fc } from "tidegate-test-support/fast-check";

const DAY_MS = 86_400_000;

const unitsArbitrary = fc.oneof(
  { arbitrary: fc.integer({ min: 1, max: 12 }), weight: 6 },
  { arbitrary: fc.integer({ min: 13, max: 1_000_000 }), weight: 1 },
);

/** Windows in milliseconds. Many are no multiple of any rate's period. */
const windowMsArbitrary = fc.oneof(
  fc.constantFrom(1, 1_000, 60_000, 3_600_000, DAY_MS),
  fc.integer({ min: 1, max: 100_000 }),
);

const durationArbitrary = windowMsArbitrary.map((ms) => `${ms}ms`);

/** Unless the caller chooses, one limit in five is soft. */
function softArbitrary(soft: boolean | undefined): fc.Arbitrary<boolean> {
  if (soft !== undefined) return fc.constant(soft);
  return fc.oneof(
    { arbitrary: fc.constant(false), weight: 4 },
    { arbitrary: fc.constant(true), weight: 1 },
  );
}

/** Rates at which a bucket is full again within a month. 999,983 is prime, so its rates do not reduce. */
const rateArbitrary = fc
  .record({
    capacity: unitsArbitrary,
    units: fc.constantFrom(1, 2, 3, 7, 100, 999_983),
    periodMs: windowMsArbitrary,
  })
  .filter(({ capacity, units, periodMs }) => (capacity / units) * periodMs <= 30 * DAY_MS);

function windowOptionsArbitrary(soft: boolean | undefined) {
  return fc.record({
    limit: unitsArbitrary,
    window: durationArbitrary,
    soft: softArbitrary(soft),
  });
}

/** Time zones with days of 23, 23.5, 24, 24.5 and 25 hours. */
export const ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe"] as const;

/**
 * Creates arbitraries of limits by algorithm.
 * @param soft whether they are soft, if the algorithm supports it. Default: some are.
 */
export function limitArbitraries(
  soft?: boolean,
): Readonly<Record<AlgorithmName, fc.Arbitrary<Limit>>> {
  return {
    "token-bucket": fc
      .tuple(rateArbitrary, softArbitrary(soft))
      .map(([{ capacity, units, periodMs }, isSoft]) => {
        return tokenBucket({ capacity, refill: `${units}/${periodMs}ms`, soft: isSoft });
      }),
    "leaky-bucket": rateArbitrary.map(({ capacity, units, periodMs }) => {
      return leakyBucket({ queue: capacity - 1, rate: `${units}/${periodMs}ms` });
    }),
    "fixed-window": windowOptionsArbitrary(soft).map((rule) => fixedWindow(rule)),
    "sliding-window": windowOptionsArbitrary(soft).map((rule) => slidingWindow(rule)),
    "sliding-log": windowOptionsArbitrary(soft).map((rule) => slidingLog(rule)),
    "calendar-window": fc
      .record({
        limit: unitsArbitrary,
        per: fc.constantFrom("day", "week", "month"),
        timeZone: fc.constantFrom(...ZONES),
        soft: softArbitrary(soft),
      })
      .map((rule) => calendarWindow(rule)),
    concurrency: fc
      .record({ limit: unitsArbitrary, ttl: durationArbitrary })
      .map((rule) => concurrency(rule)),
  };
}

/** Every algorithm. */
export const ALGORITHMS = Object.keys(limitArbitraries()) as readonly AlgorithmName[];

/** Algorithms that can be soft, and that give units back. */
export const COUNTING: readonly AlgorithmName[] = ALGORITHMS.filter((name) => {
  return name !== "leaky-bucket" && name !== "concurrency";
});

/** A hard limit of any algorithm. */
export const hardLimit: fc.Arbitrary<Limit> = fc.oneof(...Object.values(limitArbitraries(false)));

/** A hard limit of any algorithm for checks, so not of permits. */
export const checkedLimit: fc.Arbitrary<Limit> = hardLimit.filter(
  ({ algorithm }) => algorithm !== "concurrency",
);
