// The sliding window under gossip, whose nodes must be able to add up their counts. It counts two clock-aligned
// windows: the current one in full, and the previous one in proportion to its overlap with the last window's length.
//
// Example: 100 per minute. A key took 80 units between 12:00 and 12:01, and 30 since. At 12:01:15, three quarters of
// the previous window lie within the last minute. So 30 + ¾ × 80 = 90 units are in use, and 10 are available.
//
// The estimate errs in both directions:
// - It can allow too much. An aligned window allows at most the limit L, but a burst at the end of a window and another
//   a window later get 2 L - 1.
// - It can deny for up to one window longer than a log would, because a burst at the start of a window fades only
//   during the next one. A key that sends requests all the time gets up to one cost less than L per window.
//
// If the clock is stepped back by more than a window, the count of the current window stays, units of the previous one
// may become free, and no key is locked out for more than one extra window.
//
// Source: Cloudflare, "How we built rate limiting capable of scaling to millions of domains" (2017).

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { MAX_COUNT } from "../window-count.ts";

// The state of a key, from numbers[at] on. The first two numbers are the counter of window-count.ts, which takes units.
/** The start of the current window, in microseconds. */
const START = 0;
/** The units taken in it. */
const COUNT = 1;
/** The units taken in the window before it. */
const PREVIOUS = 2;

/** Brings the state to `now`: if the current window has ended, it becomes the previous one. */
export function advanceCounters(limit: LimitBase, { numbers, at, now }: State): void {
  const { windowUs } = limit;
  const passedUs = now - numbers[at + START]!;
  if (passedUs >= windowUs) {
    const isNextWindow = passedUs < 2 * windowUs;
    numbers[at + PREVIOUS] = isNextWindow ? numbers[at + COUNT]! : 0;
    numbers[at + COUNT] = 0;
    numbers[at + START] = startOfWindow(limit, now);
  } else if (passedUs < 0) {
    // The clock was stepped back. A used window that is at most one length ahead stays, so that jitter at a boundary
    // allows nothing twice. Any other becomes the current window, and keeps its counts.
    const isFarAhead = -passedUs > windowUs;
    const isUnused = numbers[at + COUNT] === 0 && numbers[at + PREVIOUS] === 0;
    if (isFarAhead || isUnused) {
      numbers[at + START] = startOfWindow(limit, now);
    }
  }
}

/** Returns the start of the aligned window that contains `now`. */
export function startOfWindow({ windowUs }: LimitBase, now: number): number {
  return now - (now % windowUs);
}

/** Returns the units that count at `now`, rounded up. */
export function consumedCounters(limit: LimitBase, { numbers, at, now }: State): number {
  const leftUs = numbers[at + START]! + limit.windowUs - now;
  return numbers[at + COUNT]! + weigh(limit, numbers[at + PREVIOUS]!, leftUs);
}

/** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
export function waitCounters(limit: LimitBase, { numbers, at, now }: State, cost: number): number {
  if (cost > limit.limit) return Number.POSITIVE_INFINITY;
  if (cost === 0) return 0;

  const end = numbers[at + START]! + limit.windowUs;
  const count = numbers[at + COUNT]!;
  const previous = numbers[at + PREVIOUS]!;
  const spare = limit.limit - cost - count;
  if (spare < 0) {
    // The current window alone is too full. Its count fades during the next window.
    const nextEnd = end + limit.windowUs;
    return nextEnd - leftFor(limit, count, limit.limit - cost) - now;
  }

  // The cost fits once the previous window has faded to `spare` units.
  if (weigh(limit, previous, end - now) <= spare) return 0;
  return end - leftFor(limit, previous, spare) - now;
}

/**
 * Returns how many units of the previous window still count when `leftUs` of the current one are left, rounded up. This
 * is exact while `previous` × the window is below 2^52 (52,000 units a day, 70 million a minute), and otherwise at most
 * one unit off.
 */
function weigh(limit: LimitBase, previous: number, leftUs: number): number {
  // Despite rounding, the quotient never falls while `leftUs` grows, which leftFor() relies on. But it can exceed
  // `previous`, by rounding or because `now` is before the start of the window.
  return Math.min(Math.ceil((previous * leftUs) / limit.windowUs), previous);
}

/**
 * The inverse of weigh(): returns how many microseconds are left of the current window when `previous` has faded to
 * `spare` units. With 80 units in the previous minute and 20 to spare, that is 15 s.
 */
function leftFor(limit: LimitBase, previous: number, spare: number): number {
  if (previous <= spare) return limit.windowUs;

  // Estimate, and then correct the rounding until the result agrees with weigh().
  let leftUs = Math.floor((spare / previous) * limit.windowUs);
  while (weigh(limit, previous, leftUs) > spare) leftUs -= 1;
  while (weigh(limit, previous, leftUs + 1) <= spare) leftUs += 1;
  return leftUs;
}

/**
 * Gives `units` back to the window in which they were taken, if that still counts.
 * @param takenAt Infinity stands for the units taken last, which may be spread over both windows.
 */
export function giveCounters(
  limit: LimitBase,
  { numbers, at }: State,
  units: number,
  takenAt: number,
): void {
  const start = numbers[at + START]!;
  let toPrevious = 0;
  if (takenAt >= start) {
    const toCurrent = Math.min(units, numbers[at + COUNT]!);
    numbers[at + COUNT]! -= toCurrent;
    if (takenAt === Number.POSITIVE_INFINITY) toPrevious = units - toCurrent;
  } else if (takenAt >= start - limit.windowUs) {
    toPrevious = units;
  }
  numbers[at + PREVIOUS] = Math.max(numbers[at + PREVIOUS]! - toPrevious, 0);
}

/** Returns the microseconds until no units count. */
export function resetAfterCounters(limit: LimitBase, { numbers, at, now }: State): number {
  const start = numbers[at + START]!;
  if (numbers[at + COUNT]! > 0) return start + 2 * limit.windowUs - now;
  if (numbers[at + PREVIOUS]! > 0) return start + limit.windowUs - now;
  return 0;
}

export function previousCountOf({ numbers, at }: State): number {
  return numbers[at + PREVIOUS]!;
}

/** Adds units to the previous window. */
export function chargePrevious(state: State, units: number): void {
  state.numbers[state.at + PREVIOUS] = Math.min(previousCountOf(state) + units, MAX_COUNT);
}
