// Random numbers from a seed. Each purpose has its own stream, so that more draws for one do not change another.

import type { Random } from "tidegate/internal";
import { countUpTo } from "tidegate/internal/platform";

/** The stream of each purpose. Another number would change the report of every seed. */
export const STREAMS = {
  store: 1,
  idealLimiter: 2,
  networkToStore: 3,
  clockSkew: 4,
  networkToPeers: 5,
  envoyChoice: 6,
  backend: 7,
  churn: 8,
  operator: 9,
  trafficKeys: (index: number) => 100 + 2 * index,
  trafficTimes: (index: number) => 101 + 2 * index,
  node: (index: number) => 1_000 + index,
};

/** Creates one stream of a seed. */
export function createSeededRandom(seed: number, stream = 0): Random {
  // Multiplying spreads the starting states of neighbouring seeds and streams far apart.
  return createMulberry32(Math.imul(seed, 0x9e3779b1) ^ Math.imul(stream + 1, 0x85ebca6b));
}

/** Creates the generator mulberry32 by Tommy Ettinger, which is in the public domain. */
export function createMulberry32(seed: number): Random {
  let state = seed >>> 0;
  return {
    next() {
      state = (state + 0x6d2b79f5) >>> 0;
      let mixed = Math.imul(state ^ (state >>> 15), state | 1);
      mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
      return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
    },
  };
}

/** Returns a random integer from 0 to `end` - 1. */
export function below(random: Random, end: number): number {
  return Math.floor(random.next() * end);
}

/** Returns an exponentially distributed number, such as the gap between two events of a Poisson process. */
export function exponential(random: Random, mean: number): number {
  return mean === 0 ? 0 : -Math.log(1 - random.next()) * mean;
}

/** Creates a function that returns random indexes of `weights`, each with a probability proportional to its weight. */
export function createWeighted(weights: readonly number[], random: Random): () => number {
  if (weights.every((weight) => weight === weights[0])) return () => below(random, weights.length);

  let total = 0;
  const runningTotals: number[] = [];
  for (const weight of weights) {
    total += weight;
    runningTotals.push(total);
  }
  return () => countUpTo(runningTotals, random.next() * total);
}
