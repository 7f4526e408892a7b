// Sums for the report and its checks.

import { countUpTo } from "tidegate/internal/platform";

export function sum(numbers: Iterable<number>): number {
  let total = 0;
  for (const number of numbers) total += number;
  return total;
}

/** Adds to the sum of a key, which starts at 0. */
export function addTo<Key>(sums: Map<Key, number>, key: Key, amount: number): void {
  sums.set(key, (sums.get(key) ?? 0) + amount);
}

/** Sums of units that are added in order of time, at whole microseconds. */
export class RunningTotal {
  readonly #timesUs: number[] = [];
  readonly #totals = [0];

  add(atUs: number, units: number): void {
    this.#timesUs.push(atUs);
    this.#totals.push(this.#totals.at(-1)! + units);
  }

  /** Includes both ends. */
  between(fromUs: number, untilUs: number): number {
    return this.since(fromUs) - this.since(untilUs + 1);
  }

  since(fromUs: number): number {
    const earlier = countUpTo(this.#timesUs, Math.ceil(fromUs) - 1);
    return this.#totals.at(-1)! - this.#totals[earlier]!;
  }
}
