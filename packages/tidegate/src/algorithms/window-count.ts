// The counter that fixed, calendar and sliding windows share: numbers[at] is the start of the window, numbers[at + 1]
// the units taken in it. Lua twin: algorithms.lua.

import type { State } from "./state.ts";

/** Takes `units`. Call it only if the wait for them is 0. */
export function takeCount({ numbers, at }: State, units: number): void {
  numbers[at + 1]! += units;
}

/** Takes `units` even if they are not available, until twice the limit is taken in the window. */
export function chargeCount(
  limit: { readonly limit: number },
  { numbers, at }: State,
  units: number,
): void {
  const count = numbers[at + 1]!;
  numbers[at + 1] = Math.max(count, Math.min(count + units, 2 * limit.limit));
}

/**
 * Gives back `units` taken at `takenAt`. Does nothing if that window has ended, since its units have returned already.
 */
export function giveCount({ numbers, at }: State, units: number, takenAt: number): void {
  if (takenAt >= numbers[at]!) numbers[at + 1] = Math.max(numbers[at + 1]! - units, 0);
}

/** Returns the units taken in the window. */
export function countOf({ numbers, at }: State): number {
  return numbers[at + 1]!;
}
