// The counter that fixed, calendar and sliding windows share: numbers[at] is the start of the window, numbers[at + 1]
// the units taken in it. Lua twin: window-count.lua.

import type { LimitBase } from "./limit-base.ts";
import type { State } from "./state/state.ts";

/** The most units that a window or a log counts: four times the largest limit. Beyond it, sums would not be exact. */
export const MAX_COUNT = 4e15;

/** Returns the microseconds until a window that ends at `end` has `cost` units: 0 for now, Infinity for never. */
export function waitCount({ limit }: LimitBase, state: State, cost: number, end: number): number {
  if (cost > limit) return Number.POSITIVE_INFINITY;
  return cost === 0 || countOf(state) + cost <= limit ? 0 : end - state.now;
}

/** Takes `units`. Call it only if the wait for them is 0. */
export function takeCount({ numbers, at }: State, units: number): void {
  numbers[at + 1]! += units;
}

/**
 * Gives back `units` taken at `takenAt`. Does nothing if that window has ended, since its units have returned already.
 */
export function giveCount({ numbers, at }: State, units: number, takenAt: number): void {
  if (takenAt >= numbers[at]!) numbers[at + 1] = Math.max(numbers[at + 1]! - units, 0);
}

export const startOfCount = ({ numbers, at }: State) => numbers[at]!;

/** Moves the count to the window that begins at `start`. */
export function moveCount({ numbers, at }: State, start: number): void {
  numbers[at] = start;
}

/** Returns the units taken in the window. */
export function countOf({ numbers, at }: State): number {
  return numbers[at + 1]!;
}
