// Fixed window: at most `limit` units per window, with windows aligned to the epoch or started by a request. Any span
// of n windows' length allows at most n + 1 times the limit; even a short one allows twice the limit if there is a
// burst on each side of a boundary. If the clock is stepped back, no units become free, and no key is locked out for
// more than one extra window. Lua twin: arithmetic.lua.

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { waitCount } from "../window-count.ts";

/** At most `limit` units in each window of `windowUs` microseconds. */
export interface FixedWindowLimit extends LimitBase {
  readonly algorithm: "fixed-window";
  readonly start: "clock" | "first-request";
}

/** Whether each key has windows of its own. Nodes that decide from memory cannot agree on those. */
export function startsOnRequest(limit: LimitBase): boolean {
  return "start" in limit && limit.start === "first-request";
}

/** Returns the start of the window that a request at `now` opens. */
export function startFixedWindow({ start, windowUs }: FixedWindowLimit, now: number): number {
  return start === "first-request" ? now : now - (now % windowUs);
}

// State: numbers[at] = start of the window in microseconds, numbers[at + 1] = units taken in it.
// (0, 0) is a window never used.

/**
 * Brings the state to `now`. After a step back of the clock, the window of the state may be ahead. If it is at most one
 * length ahead, it stays with its count, so that jitter at a boundary allows nothing twice. If it is farther ahead, its
 * count moves to the current window, so that no key is locked out for more than one extra window.
 */
export function advanceFixedWindow(limit: FixedWindowLimit, { numbers, at, now }: State): void {
  const start = numbers[at]!;
  if (now - start >= limit.windowUs) numbers[at + 1] = 0;
  if (numbers[at + 1] === 0 || start - now > limit.windowUs)
    numbers[at] = startFixedWindow(limit, now);
}

/** Fast path: brings the state to `now`, returns the wait, and takes the cost if the wait is 0. */
export function decideFixedWindow(limit: FixedWindowLimit, state: State, cost: number): number {
  const { numbers, at } = state;
  advanceFixedWindow(limit, state);
  const wait = waitCount(limit, state, cost, numbers[at]! + limit.windowUs);
  if (wait === 0) numbers[at + 1]! += cost;
  return wait;
}
