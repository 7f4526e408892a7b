// Sliding window counter. It counts two clock-aligned windows: the current one in full, and the previous one in
// proportion to its overlap with the window that ends now, as if its units were evenly spread. Lua twin:
// arithmetic.lua.
//
// Overshoot: an aligned window allows at most the limit L. Take a span of one window's length that begins at the
// fraction f of a window with P units, A of them within the span. It allows at most L + A - ceil(P (1 - f)). That is at
// most L if the end of the window was no busier than its average, never more than L + floor(P f), and 2 L - 1 in the
// worst case: a burst at the end of a window, and another one window later.
//
// Delay: it denies for at most one window longer than a log would. Of n units taken in a window, the m-th is available
// again after m / n of the next one, so a burst at the start of a window is fully back one window late. A key that
// sends requests all the time gets L minus one cost per window; at a cost of L, one request in every second window.
//
// Clock: after a step back by more than a window, the count of the current window stays, units of the previous one may
// become free, and no key is locked out for more than one extra window.
//
// Source: Cloudflare, "How we built rate limiting capable of scaling to millions of domains" (2017).

import type { LimitBase } from "../limit-base.ts";
import type { State } from "../state/state.ts";
import { MAX_COUNT } from "../window-count.ts";

/** At most `limit` units in `windowUs` microseconds. The previous window counts in proportion to its overlap. */
export interface SlidingWindowLimit extends LimitBase {
  readonly algorithm: "sliding-window";
}

export const startSlidingWindow = ({ windowUs }: LimitBase, now: number) => now - (now % windowUs);

// State: numbers[at] = start of the window, numbers[at + 1] = units taken in it, numbers[at + 2] = in the previous one.
export const previousCountOf = ({ numbers, at }: State) => numbers[at + 2]!;

/** Adds units to the previous window. */
export function chargePrevious(state: State, units: number): void {
  state.numbers[state.at + 2] = Math.min(previousCountOf(state) + units, MAX_COUNT);
}

/**
 * Brings the state to `now`. As for a fixed window, a window that is at most one length ahead stays, after a small step
 * back of the clock. One that is farther ahead becomes the current window and keeps its counts.
 */
export function advanceSlidingWindow(limit: SlidingWindowLimit, { numbers, at, now }: State): void {
  const passed = now - numbers[at]!;
  const windowUs = limit.windowUs;
  if (passed >= windowUs) {
    numbers[at + 2] = passed < 2 * windowUs ? numbers[at + 1]! : 0;
    numbers[at + 1] = 0;
    numbers[at] = startSlidingWindow(limit, now);
  } else if (-passed > windowUs || (passed < 0 && numbers[at + 1] === 0 && numbers[at + 2] === 0)) {
    numbers[at] = startSlidingWindow(limit, now);
  }
}

/**
 * Returns how many units of `before` still count when `leftUs` of the window are left, rounded up. Exact while `before`
 * × the window is below 2^52 (52,000 units a day, 70 million a minute); otherwise at most one unit off.
 */
function weigh(limit: SlidingWindowLimit, before: number, leftUs: number): number {
  // Despite rounding, the quotient never falls while `leftUs` grows, which the waits rely on. But it can exceed
  // `before`, by rounding or because `now` is before the start of the window.
  return Math.min(Math.ceil((before * leftUs) / limit.windowUs), before);
}

/** Returns the longest rest of the window, in microseconds, for which `before` counts as at most `spare` units. */
function leftFor(limit: SlidingWindowLimit, before: number, spare: number): number {
  if (before <= spare) return limit.windowUs;
  let leftUs = Math.floor((spare / before) * limit.windowUs);
  while (weigh(limit, before, leftUs) > spare) leftUs -= 1;
  while (weigh(limit, before, leftUs + 1) <= spare) leftUs += 1;
  return leftUs;
}

/** Returns the units that count at `now`, rounded up. */
export function consumedSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
): number {
  return numbers[at + 1]! + weigh(limit, numbers[at + 2]!, numbers[at]! + limit.windowUs - now);
}

/** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
export function waitSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
  cost: number,
): number {
  if (cost > limit.limit) return Number.POSITIVE_INFINITY;
  if (cost === 0) return 0;
  const end = numbers[at]! + limit.windowUs;
  const count = numbers[at + 1]!;
  const before = numbers[at + 2]!;
  const spare = limit.limit - cost - count;
  if (spare < 0) return end + limit.windowUs - leftFor(limit, count, limit.limit - cost) - now;
  if (weigh(limit, before, end - now) <= spare) return 0;
  return end - leftFor(limit, before, spare) - now;
}

/**
 * Gives `units` back to the window in which they were taken, at `takenAt`. Infinity stands for the units taken last.
 */
export function giveSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at }: State,
  units: number,
  takenAt: number,
): void {
  let left = units;
  if (takenAt >= numbers[at]!) {
    const given = Math.min(left, numbers[at + 1]!);
    numbers[at + 1]! -= given;
    left = takenAt === Number.POSITIVE_INFINITY ? left - given : 0;
  } else if (takenAt < numbers[at]! - limit.windowUs) {
    left = 0;
  }
  numbers[at + 2] = Math.max(numbers[at + 2]! - left, 0);
}

/** Returns the microseconds until no units count. */
export function resetAfterSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
): number {
  if (numbers[at + 1]! > 0) return numbers[at]! + 2 * limit.windowUs - now;
  return numbers[at + 2]! > 0 ? numbers[at]! + limit.windowUs - now : 0;
}

/** Returns the units of the window that was written last, with its start. Older units may all have expired. */
export function newestWindow({ numbers, at }: State): [time: number, units: number] {
  const [start = 0, units = 0] = numbers.subarray(at);
  return [start, units];
}

/** Fills an empty state with the entries of a log. */
export function fillSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
  entries: readonly [time: number, units: number][],
): void {
  const start = startSlidingWindow(limit, now);
  let [current, previous] = [0, 0];
  for (const [time, units] of entries) {
    if (time >= start) current += units;
    else if (now - time < limit.windowUs) previous += units;
  }
  numbers.set([start, current, previous], at);
}
