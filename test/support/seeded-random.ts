// Reproducible random choices, for tests that choose their work by chance.

import { below, createMulberry32 } from "../../packages/simulator/src/world/seeded-random.ts";

/** A generator. The same seed gives the same values. */
export interface SeededRandom {
  /** A number from 0 (included) to 1 (excluded). */
  next(): number;
  /** A whole number from 0 to `end` - 1. */
  below(end: number): number;
  /** A whole number from `from` to `to`, both included. */
  between(from: number, to: number): number;
  /** A random element of a list. */
  pick<T>(list: readonly T[]): T;
}

/** Creates a generator from any whole number. */
export function createSeededRandom(seed: number): SeededRandom {
  const random = createMulberry32(seed);
  return {
    next: random.next,
    below: (end) => below(random, end),
    between: (from, to) => from + below(random, to - from + 1),
    pick: (list) => list[below(random, list.length)]!,
  };
}

/** Returns a number from 0 (included) to 1 (excluded). */
export function chance(random: SeededRandom): number {
  return random.below(2 ** 30) / 2 ** 30;
}

/** Returns a number between two, evenly by ratio: from 1 to 100, half of them are below 10. */
export function ratioBetween(random: SeededRandom, from: number, to: number): number {
  return from * (to / from) ** chance(random);
}
