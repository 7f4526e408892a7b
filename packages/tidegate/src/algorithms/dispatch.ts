// The operations on one limit of any algorithm. Each passes the call on to the arithmetic of that algorithm. They use
// switches instead of methods, because limits are plain data and these calls are the hottest path of a check.
//
// A `state` is the numbers of one key under the limit, together with the time `now`. A typical sequence is:
//
//   advance(limit, state);                     // lets the time pass: windows end, entries expire
//   if (waitFor(limit, state, cost) === 0) {
//     take(limit, state, cost);
//     const mark = markOf(limit, state);       // identifies these units, to give() them back later
//   }
//
// A `cost` is a number of units. A state is a few numbers. A log or a concurrency limit also has "entries", and so
// may a sliding window. Those of a concurrency limit are "permits", which a caller holds until its work ends.
//
// All operations expect an advanced state, unless their comment says otherwise. All times are in microseconds.

import {
  advanceCalendarWindow,
  type CalendarWindowLimit,
  giveCalendarWindow,
  lastingCalendarWindow,
  resetAfterCalendarWindow,
  waitCalendarWindow,
} from "./calendar-window/arithmetic.ts";
import { WINDOW_START } from "./calendar-window/calendar.ts";
import { calendarEndOf } from "./calendar-window/window-state.ts";
import {
  advanceConcurrency,
  type ConcurrencyLimit,
  heldUnitsOf,
  resetAfterConcurrency,
  takeConcurrency,
  waitConcurrency,
} from "./concurrency/arithmetic.ts";
import {
  advanceFixedWindow,
  type FixedWindowLimit,
  startFixedWindow,
} from "./fixed-window/arithmetic.ts";
import type { LeakyBucketLimit } from "./leaky-bucket/arithmetic.ts";
import {
  advanceSlidingLog,
  chargeSlidingLog,
  giveSlidingLog,
  lastingSlidingLog,
  loggedUnitsOf,
  newestTimeOf,
  nextUnitAfterSlidingLog,
  resetAfterSlidingLog,
  type SlidingLogLimit,
  takeSlidingLog,
  waitSlidingLog,
} from "./sliding-log/arithmetic.ts";
import {
  advanceSlidingWindow,
  chargeSlidingWindow,
  consumedSlidingWindow,
  giveSlidingWindow,
  lastingSlidingWindow,
  nextUnitAfterSlidingWindow,
  resetAfterSlidingWindow,
  type SlidingWindowLimit,
  takeSlidingWindow,
  waitSlidingWindow,
} from "./sliding-window/arithmetic.ts";
import {
  advanceCounters,
  consumedCounters,
  giveCounters,
  resetAfterCounters,
  startOfWindow,
  waitCounters,
} from "./sliding-window/counters.ts";
import { lastTimeOf } from "./sliding-window/key-spans.ts";
import { EntryLog } from "./state/entry-log.ts";
import { LinkedPermits } from "./state/linked-permits.ts";
import type { Permits } from "./state/permits.ts";
import type { State } from "./state/state.ts";
import {
  advanceTokenBucket,
  chargeTokenBucket,
  consumedTokenBucket,
  giveTokenBucket,
  raiseTokenBucket,
  resetAfterTokenBucket,
  takeTokenBucket,
  waitTokenBucket,
} from "./token-bucket/arithmetic.ts";
import type { BucketLimit, TokenBucketLimit } from "./token-bucket/bucket-limit.ts";
import { fullAtOf } from "./token-bucket/bucket-state.ts";
import {
  countOf,
  giveCount,
  MAX_COUNT,
  startOfCount,
  takeCount,
  waitCount,
} from "./window-count.ts";

/** A limit with the numbers that its arithmetic needs. */
export type CompiledLimit = {
  /** Its name, or else its unit and period, such as "/1m". */
  readonly id: string;
} & (
  | TokenBucketLimit
  | FixedWindowLimit
  | SlidingWindowLimit
  | SlidingLogLimit
  | LeakyBucketLimit
  | CalendarWindowLimit
  | ConcurrencyLimit
);

/** Whether the units of a limit are permits. */
export function isPermits({ algorithm }: { readonly algorithm: string }): boolean {
  return algorithm === "concurrency";
}

export function isBucket(limit: CompiledLimit): limit is Extract<CompiledLimit, BucketLimit> {
  return limit.algorithm === "token-bucket" || limit.algorithm === "leaky-bucket";
}

/** Whether a limit is a sliding window with spans. A key gets entries for those only once it needs them. */
export function hasSpans(
  limit: CompiledLimit,
): limit is CompiledLimit & SlidingWindowLimit & Spanned {
  return limit.algorithm === "sliding-window" && !limit.hasCounters;
}

type Spanned = { readonly hasCounters?: false };

/** Whether the state always has entries beside its numbers: a log, or permits. */
export function hasEntries(limit: CompiledLimit): boolean {
  return limit.algorithm === "sliding-log" || isPermits(limit);
}

/** Creates the entries of a new key; undefined if the algorithm has none. */
export function createEntries(limit: CompiledLimit): EntryLog | Permits | undefined {
  if (limit.algorithm === "sliding-log") return new EntryLog();
  return isPermits(limit) ? new LinkedPermits() : undefined;
}

/** Brings the state to `now`. */
export function advance(limit: CompiledLimit, state: State): void {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      advanceTokenBucket(limit, state);
      break;
    case "fixed-window":
      advanceFixedWindow(limit, state);
      break;
    case "sliding-window":
      if (limit.hasCounters) advanceCounters(limit, state);
      else advanceSlidingWindow(limit, state);
      break;
    case "calendar-window":
      advanceCalendarWindow(limit, state);
      break;
    case "sliding-log":
      advanceSlidingLog(limit, state);
      break;
    case "concurrency":
      advanceConcurrency(state);
      break;
  }
}

/** Returns the microseconds until `limit` alone allows `cost`: 0 for now, Infinity for never. */
export function waitFor(limit: CompiledLimit, state: State, cost: number): number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return waitTokenBucket(limit, state, cost);
    case "calendar-window":
      return waitCalendarWindow(limit, state, cost);
    case "fixed-window":
      return waitCount(limit, state, cost, windowEnd(limit, state));
    case "sliding-window":
      if (limit.hasCounters) return waitCounters(limit, state, cost);
      return waitSlidingWindow(limit, state, cost);
    case "sliding-log":
      return waitSlidingLog(limit, state, cost);
    case "concurrency":
      return waitConcurrency(limit, state, cost);
  }
}

const NO_PERMIT = "";

/**
 * Takes `cost` units, which must be available.
 * @param permitId only for a concurrency limit, which takes nothing without one.
 */
export function take(limit: CompiledLimit, state: State, cost: number, permitId = NO_PERMIT): void {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      takeTokenBucket(limit, state, cost);
      break;
    case "fixed-window":
    case "calendar-window":
      takeCount(state, cost);
      break;
    case "sliding-window":
      if (limit.hasCounters) takeCount(state, cost);
      else takeSlidingWindow(limit, state, cost);
      break;
    case "sliding-log":
      takeSlidingLog(state, cost);
      break;
    case "concurrency":
      if (permitId !== NO_PERMIT) takeConcurrency(limit, state, cost, permitId);
      break;
  }
}

/**
 * Takes `units` even if they are not available. Windows and logs count all of them, buckets until twice their capacity
 * is in use. Concurrency limits are not charged.
 */
export function charge(limit: CompiledLimit, state: State, units: number): void {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      chargeTokenBucket(limit, state, units);
      break;
    case "fixed-window":
    case "calendar-window":
      chargeCount(limit, state, units);
      break;
    case "sliding-window":
      if (limit.hasCounters) chargeCount(limit, state, units);
      else chargeSlidingWindow(limit, state, units);
      break;
    case "sliding-log":
      chargeSlidingLog(limit, state, units);
      break;
    case "concurrency":
      break;
  }
}

function chargeCount(limit: CompiledLimit, state: State, units: number): void {
  const countable = Math.min(units, MAX_COUNT - consumed(limit, state));
  takeCount(state, Math.max(countable, 0));
}

/** Returns a number by which give() finds the units just taken, such as the start of their window. */
export function markOf(limit: CompiledLimit, state: State): number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return fullAtOf(state);
    case "fixed-window":
    case "calendar-window":
      return startOfCount(state);
    case "sliding-window":
      return limit.hasCounters ? startOfCount(state) : lastTimeOf(state);
    case "sliding-log":
      return newestTimeOf(state);
    case "concurrency":
      return heldUnitsOf(state);
  }
}

/**
 * Gives back `units`, except for those that have returned by themselves. A leaky bucket takes nothing back, because
 * later requests have already received their delays. Permits are released by their id instead.
 * @param mark the result of markOf() when the units were taken. Infinity stands for the units taken last.
 * @returns for a token bucket, by how many microseconds units taken later return earlier; otherwise 0.
 */
export function give(limit: CompiledLimit, state: State, units: number, mark: number): number {
  switch (limit.algorithm) {
    case "token-bucket":
      return giveTokenBucket(limit, state, units, mark);
    case "fixed-window":
      giveCount(state, units, mark);
      break;
    case "calendar-window":
      giveCalendarWindow(limit, state, units, mark);
      break;
    case "sliding-window":
      if (limit.hasCounters) giveCounters(limit, state, units, mark);
      else giveSlidingWindow(limit, state, units, mark);
      break;
    case "sliding-log":
      giveSlidingLog(state, units, mark);
      break;
    case "leaky-bucket":
    case "concurrency":
      break;
  }
  return 0;
}

/** Returns the units in use. */
export function consumed(limit: CompiledLimit, state: State): number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return consumedTokenBucket(limit, state);
    case "sliding-window":
      if (limit.hasCounters) return consumedCounters(limit, state);
      return consumedSlidingWindow(limit, state);
    case "fixed-window":
    case "calendar-window":
      return countOf(state);
    case "sliding-log":
      return loggedUnitsOf(state);
    case "concurrency":
      return heldUnitsOf(state);
  }
}

/** Returns the units available at `now`. */
export function remainingOf(limit: CompiledLimit, state: State): number {
  return Math.max(limit.limit - consumed(limit, state), 0);
}

/** Whether a limit has no units left, or holds permits. */
export function isLimited(limit: CompiledLimit, state: State): boolean {
  return remainingOf(limit, state) === 0 || (isPermits(limit) && consumed(limit, state) > 0);
}

/** Returns the microseconds until `limit` is unused. */
export function resetAfterUs(limit: CompiledLimit, state: State): number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return resetAfterTokenBucket(limit, state);
    case "calendar-window":
      return resetAfterCalendarWindow(state);
    case "fixed-window":
      return countOf(state) > 0 ? windowEnd(limit, state) - state.now : 0;
    case "sliding-window":
      if (limit.hasCounters) return resetAfterCounters(limit, state);
      return resetAfterSlidingWindow(limit, state);
    case "sliding-log":
      return resetAfterSlidingLog(limit, state);
    case "concurrency":
      return resetAfterConcurrency(state);
  }
}

/**
 * Returns the microseconds until an exhausted sliding window or log has a unit again, and 0 for any other limit. The
 * state need not have its entries.
 */
export function nextUnitAfterUs(limit: CompiledLimit, state: State): number {
  if (hasSpans(limit)) return nextUnitAfterSlidingWindow(limit, state);
  if (limit.algorithm === "sliding-window") return waitCounters(limit, state, 1);
  return limit.algorithm === "sliding-log" ? nextUnitAfterSlidingLog(limit, state) : 0;
}

/**
 * Returns the units in use at `now`; permits do not count. The state need not be advanced, nor have its entries, but
 * this call may advance it.
 */
export function lasting(limit: CompiledLimit, state: State): number {
  if (hasSpans(limit)) return lastingSlidingWindow(limit, state);

  switch (limit.algorithm) {
    case "concurrency":
      return 0;
    case "calendar-window":
      return lastingCalendarWindow(state);
    case "sliding-log":
      return lastingSlidingLog(limit, state);
    default:
      advance(limit, state);
      return consumed(limit, state);
  }
}

/**
 * Advances the state, and takes units until at least `used` are in use, even beyond the limit. A concurrency limit
 * takes none.
 */
export function raise(limit: CompiledLimit, state: State, used: number): void {
  if (used === 0 || isPermits(limit)) return;

  advance(limit, state);
  const missing = used - consumed(limit, state);
  if (missing <= 0) return;

  if (isBucket(limit)) {
    raiseTokenBucket(limit, state, used);
  } else {
    take(limit, state, missing);
  }
}

/** Returns the start of the window that contains `now`. Other limits are divided by their `windowUs`. */
export function windowStart(limit: CompiledLimit, now: number): number {
  switch (limit.algorithm) {
    case "calendar-window":
      return limit.calendar.boundariesAround(now)[WINDOW_START]!;
    case "fixed-window":
      return startFixedWindow(limit, now);
    case "sliding-window":
    case "sliding-log":
    case "token-bucket":
    case "leaky-bucket":
    case "concurrency":
      return startOfWindow(limit, now);
  }
}

/** Returns the instant at which the window of a limit ends; Infinity if it has no windows. */
export function windowEnd(limit: CompiledLimit, state: State): number {
  if (limit.algorithm === "calendar-window") return calendarEndOf(state);
  const hasEqualWindows =
    limit.algorithm === "fixed-window" ||
    (limit.algorithm === "sliding-window" && limit.hasCounters);
  return hasEqualWindows ? startOfCount(state) + limit.windowUs : Number.POSITIVE_INFINITY;
}
