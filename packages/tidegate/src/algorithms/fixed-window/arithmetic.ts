// The fixed window: at most `limit` units per window. Windows are aligned to the epoch, or start with a key's first
// request. Lua twin: arithmetic.lua.
//
// Example: 100 per minute. A key that has taken 100 units by 12:00:45 must wait 15 s, and then has 100 again.
//
// So a burst on each side of a boundary gets twice the limit, and any span of n windows' length allows at most n + 1
// times the limit. If the clock is stepped back, no units become free, and no key is locked out for more than one extra
// window.

import type { LimitBase } from "../limit-base.ts";
import { reachesWindow, type Span } from "../span.ts";
import type { State } from "../state/state.ts";
import { takeCountUpTo, waitCount } from "../window-count.ts";

/** At most `limit` units in each window of `windowUs` microseconds. */
export interface FixedWindowLimit extends LimitBase {
  readonly algorithm: "fixed-window";
  readonly start: "clock" | "first-request";
}

// The state of a key, from numbers[at] on. It is the counter of window-count.ts, which has the other operations.
/** The start of the window, in microseconds. */
const START = 0;
/** The units taken in it. */
const COUNT = 1;
export const FIXED_WINDOW_WIDTH = 2;

/** Brings the state to `now`, and returns the microseconds until `cost` units are available. If 0, it takes them. */
export function decideFixedWindow(limit: FixedWindowLimit, state: State, cost: number): number {
  const { numbers, at } = state;
  advanceFixedWindow(limit, state);

  const end = numbers[at + START]! + limit.windowUs;
  const wait = waitCount(limit, state, cost, end);
  if (wait === 0) {
    numbers[at + COUNT]! += cost;
  }
  return wait;
}

/** Brings the state to `now`: opens a new window if the stored one has ended. */
export function advanceFixedWindow(limit: FixedWindowLimit, { numbers, at, now }: State): void {
  const start = numbers[at + START]!;
  const hasEnded = now - start >= limit.windowUs;
  if (hasEnded) {
    numbers[at + COUNT] = 0;
  }

  // After a step back of the clock, the stored window may lie ahead. Up to one length ahead it stays, so that jitter at
  // a boundary allows nothing twice. From farther ahead, its count moves to the current window, to bound the lockout.
  const isFarAhead = start - now > limit.windowUs;
  if (numbers[at + COUNT] === 0 || isFarAhead) {
    numbers[at + START] = startFixedWindow(limit, now);
  }
}

/** Counts the units of a span, unless their window has ended. Returns how many it has counted. */
export function chargeSpanFixedWindow(limit: FixedWindowLimit, state: State, span: Span): number {
  const { numbers, at, now } = state;
  const opensWindow = startsOnRequest(limit) && numbers[at + COUNT] === 0 && span.until > now;
  if (opensWindow) numbers[at + START] = Math.min(span.until - limit.windowUs, now);

  const start = numbers[at + START]!;
  return reachesWindow(span, start, start + limit.windowUs) ? takeCountUpTo(state, span.units) : 0;
}

/** Returns the start of the window that a request at `now` opens. */
export function startFixedWindow({ start, windowUs }: FixedWindowLimit, now: number): number {
  return start === "first-request" ? now : now - (now % windowUs);
}

/** Whether each key has windows of its own. Nodes that decide from memory cannot agree on those. */
export function startsOnRequest(limit: LimitBase): boolean {
  return "start" in limit && limit.start === "first-request";
}
