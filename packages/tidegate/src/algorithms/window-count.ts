// The counter that windows share: the units that a key has taken in one window. Each algorithm decides by itself when
// that window ends. Lua twin: window-count.lua.

import type { LimitBase } from "./limit-base.ts";
import type { State } from "./state/state.ts";

// The state of each such algorithm begins with these two numbers, from numbers[at] on.
/** The start of the window, in microseconds. */
const START = 0;
/** The units taken in it. */
const COUNT = 1;

/** The most units that a window or a log counts: four times the largest limit. Beyond it, sums would not be exact. */
export const MAX_COUNT = 4e15;

/** Returns the microseconds until a window that ends at `end` has `cost` units: 0 for now, Infinity for never. */
export function waitCount({ limit }: LimitBase, state: State, cost: number, end: number): number {
  if (cost > limit) return Number.POSITIVE_INFINITY;

  // A cost of 0 fits even if charges have put the count above the limit.
  const fits = cost === 0 || countOf(state) + cost <= limit;
  return fits ? 0 : end - state.now;
}

/** Adds `units` to the count, without checking the limit. */
export function takeCount({ numbers, at }: State, units: number): void {
  numbers[at + COUNT]! += units;
}

/** Like takeCount(), but the count stops at MAX_COUNT. Returns the units that it has added. */
export function takeCountUpTo(state: State, units: number): number {
  const added = Math.max(Math.min(units, MAX_COUNT - countOf(state)), 0);
  takeCount(state, added);
  return added;
}

/** Gives back `units` taken at `takenAt`. If that was in an earlier window, they have returned already. */
export function giveCount({ numbers, at }: State, units: number, takenAt: number): void {
  if (takenAt >= numbers[at + START]!) {
    numbers[at + COUNT] = Math.max(numbers[at + COUNT]! - units, 0);
  }
}

/** Moves the count to the window that begins at `start`. */
export function moveCount({ numbers, at }: State, start: number): void {
  numbers[at + START] = start;
}

export function startOfCount({ numbers, at }: State): number {
  return numbers[at + START]!;
}

export function countOf({ numbers, at }: State): number {
  return numbers[at + COUNT]!;
}
