// The sliding window counter. It counts two clock-aligned windows: the current one in full, and the previous one in
// proportion to its overlap with the span that ends now, as if its units were evenly spread. Lua twin: arithmetic.lua.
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
import { reachesWindow, type Span } from "../span.ts";
import type { State } from "../state/state.ts";
import { MAX_COUNT, takeCountUpTo } from "../window-count.ts";

/** At most `limit` units in `windowUs` microseconds. The previous window counts in proportion to its overlap. */
export interface SlidingWindowLimit extends LimitBase {
  readonly algorithm: "sliding-window";
}

// The state of a key, from numbers[at] on. The first two numbers are the counter of window-count.ts, which takes units.
/** The start of the current window, in microseconds. */
const START = 0;
/** The units taken in it. */
const COUNT = 1;
/** The units taken in the window before it. */
const PREVIOUS = 2;
export const SLIDING_WINDOW_WIDTH = 3;

/** Brings the state to `now`: if the current window has ended, it becomes the previous one. */
export function advanceSlidingWindow(limit: SlidingWindowLimit, { numbers, at, now }: State): void {
  const { windowUs } = limit;
  const passedUs = now - numbers[at + START]!;
  if (passedUs >= windowUs) {
    const isNextWindow = passedUs < 2 * windowUs;
    numbers[at + PREVIOUS] = isNextWindow ? numbers[at + COUNT]! : 0;
    numbers[at + COUNT] = 0;
    numbers[at + START] = startSlidingWindow(limit, now);
  } else if (passedUs < 0) {
    // The clock was stepped back. A used window that is at most one length ahead stays, so that jitter at a boundary
    // allows nothing twice. Any other becomes the current window, and keeps its counts.
    const isFarAhead = -passedUs > windowUs;
    const isUnused = numbers[at + COUNT] === 0 && numbers[at + PREVIOUS] === 0;
    if (isFarAhead || isUnused) {
      numbers[at + START] = startSlidingWindow(limit, now);
    }
  }
}

/** Returns the start of the aligned window that contains `now`. */
export function startSlidingWindow({ windowUs }: LimitBase, now: number): number {
  return now - (now % windowUs);
}

/** Returns the units that count at `now`, rounded up. */
export function consumedSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
): number {
  const leftUs = numbers[at + START]! + limit.windowUs - now;
  return numbers[at + COUNT]! + weigh(limit, numbers[at + PREVIOUS]!, leftUs);
}

/** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
export function waitSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
  cost: number,
): number {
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
function weigh(limit: SlidingWindowLimit, previous: number, leftUs: number): number {
  // Despite rounding, the quotient never falls while `leftUs` grows, which leftFor() relies on. But it can exceed
  // `previous`, by rounding or because `now` is before the start of the window.
  return Math.min(Math.ceil((previous * leftUs) / limit.windowUs), previous);
}

/**
 * The inverse of weigh(): returns how many microseconds are left of the current window when `previous` has faded to
 * `spare` units. With 80 units in the previous minute and 20 to spare, that is 15 s.
 */
function leftFor(limit: SlidingWindowLimit, previous: number, spare: number): number {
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
export function giveSlidingWindow(
  limit: SlidingWindowLimit,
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
export function resetAfterSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
): number {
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

/** The units of a window have faded by the end of the next one. */
export function spansOfSlidingWindow(limit: SlidingWindowLimit, { numbers, at }: State): Span[] {
  const end = numbers[at + START]! + limit.windowUs;
  return [
    { units: numbers[at + PREVIOUS]!, until: end },
    { units: numbers[at + COUNT]!, until: end + limit.windowUs },
  ];
}

/**
 * Adds the units of a span to their window. Returns how many the current one has got.
 * @param takesDebt if false, the count stops where it would keep the key waiting for longer than a window.
 */
export function chargeSpanSlidingWindow(
  limit: SlidingWindowLimit,
  state: State,
  span: Span,
  takesDebt: boolean,
): number {
  const { windowUs } = limit;
  const end = state.numbers[state.at + START]! + windowUs;
  if (!reachesWindow(span, end, end + windowUs)) {
    if (reachesWindow(span, end - windowUs, end)) chargePrevious(state, span.units);
    return 0;
  }
  if (takesDebt) return takeCountUpTo(state, span.units);

  // A window from now, this count weighs as much as the previous one does now. It must then leave room for one unit.
  const fadesInTime = Math.floor(((limit.limit - 1) * windowUs) / (end - state.now));
  const maxCount = Math.min(Math.max(fadesInTime, limit.limit), MAX_COUNT);
  return takeCountUpTo(state, span.units, maxCount);
}

/**
 * For a key whose limit becomes a sliding log: returns the window that was written last, as one entry. The window
 * before it is left out, because its units may all have expired.
 */
export function newestWindow({ numbers, at }: State): [time: number, units: number] {
  return [numbers[at + START]!, numbers[at + COUNT]!];
}

/** For a key whose limit was a sliding log: fills an empty state with the entries that have not expired. */
export function fillSlidingWindow(
  limit: SlidingWindowLimit,
  { numbers, at, now }: State,
  entries: readonly [time: number, units: number][],
): void {
  const start = startSlidingWindow(limit, now);
  let current = 0;
  let previous = 0;
  for (const [time, units] of entries) {
    if (time >= start) {
      current += units;
    } else if (now - time < limit.windowUs) {
      previous += units;
    }
  }

  numbers[at + START] = start;
  numbers[at + COUNT] = current;
  numbers[at + PREVIOUS] = previous;
}
