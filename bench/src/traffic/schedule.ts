// Draws the times and keys of requests that are independent of each other (a Poisson process). A seed always gives the
// same schedule.

import { createSeededRandom } from "tidegate-test-support/seeded-random";

/** Range of the integers that fractions are made of. */
const DRAWS = 2 ** 32;

/** Requests in order of time. */
export interface Schedule {
  /** Microseconds after the start. */
  readonly dueUs: Uint32Array;
  /** Indexes of the keys, from 0. */
  readonly keys: Uint32Array;
}

export interface ScheduleOptions {
  readonly seed: number;
  readonly perSecond: number;
  readonly durationMs: number;
  readonly keys: number;
  /**
   * Exponent of Zipf's law: the k-th key gets requests in proportion to 1 / k to this power. 0: all keys get the same.
   */
  readonly zipf: number;
}

/** Draws a schedule of exactly perSecond × durationMs requests within durationMs. */
export function createSchedule(options: ScheduleOptions): Schedule {
  const { seed, perSecond, durationMs, keys, zipf } = options;
  const random = createSeededRandom(seed);
  const count = Math.round((perSecond * durationMs) / 1_000);
  const cumulative = new Float64Array(keys);
  let weight = 0;
  for (let place = 0; place < keys; place += 1) {
    weight += (place + 1) ** -zipf;
    cumulative[place] = weight;
  }
  // For a given number of events, the times of a Poisson process are uniformly distributed.
  const dueUs = new Uint32Array(count).map(() => random.below(1_000 * durationMs)).sort();
  const places = new Uint32Array(count).map(() => {
    return firstAbove(cumulative, (weight * random.below(DRAWS)) / DRAWS);
  });
  return { dueUs, keys: places };
}

/** Returns the index of the first larger number. */
function firstAbove(ascending: Float64Array, number: number): number {
  let from = 0;
  let to = ascending.length - 1;
  while (from < to) {
    const middle = (from + to) >> 1;
    if (ascending[middle]! > number) to = middle;
    else from = middle + 1;
  }
  return from;
}
