// A shortcut for the usual request under a sliding window: it costs one unit, its key is in use and has room, and the
// key's size in memory stays the same. The result equals that of decideSlidingWindow(), which decides all others.
//
// The shortcut works on bare numbers, and allocates nothing. It makes a check of a busy key 1.7 times as fast.

import type { SlidingWindowLimit } from "./arithmetic.ts";
import { SUMMARY_FIRST, SUMMARY_LAST, SUMMARY_UNITS } from "./key-spans.ts";
import { FIRST, LAST, type SpanLog, STEPS, UNITS } from "./span-log.ts";
import { countSteps, hasLargeSteps, isShort, stepsUpTo, unitsInSteps } from "./window-span.ts";

/** The shortcut does not apply, and has changed nothing. */
export const UNUSUAL = 0;

/**
 * Takes one unit from the key whose state begins at `numbers[at]`.
 * @returns the units that remain, or else UNUSUAL. The last unit is never usual: its decision names the next one.
 */
export function takeUsualUnit(
  limit: SlidingWindowLimit,
  numbers: Float64Array,
  at: number,
  log: SpanLog | undefined,
  now: number,
): number {
  // The general code also handles a clock that was stepped back, or that returns fractions of a microsecond.
  const idleUs = now - numbers[at + SUMMARY_LAST]!;
  const isInUse = idleUs >= 0 && idleUs < limit.windowUs && numbers[at + SUMMARY_UNITS]! > 0;
  if (!isInUse || !Number.isInteger(now)) return UNUSUAL;

  return log === undefined
    ? takeWithoutLog(limit, numbers, at, now)
    : takeWithLog(limit, numbers, at, log, now);
}

/** The numbers are the key's only span. The request must join it, because a second span would need a log. */
function takeWithoutLog(
  { limit, windowUs }: SlidingWindowLimit,
  numbers: Float64Array,
  at: number,
  now: number,
): number {
  const first = numbers[at + SUMMARY_FIRST]!;
  const last = numbers[at + SUMMARY_LAST]!;
  const units = numbers[at + SUMMARY_UNITS]!;
  const remaining = limit - units - 1;
  if (remaining < 1 || !isShort(now - first, windowUs)) return UNUSUAL;
  if (hasLargeSteps(last - first, units, countSteps(units, 1), limit)) return UNUSUAL;

  numbers[at + SUMMARY_LAST] = now;
  numbers[at + SUMMARY_UNITS] = units + 1;
  return remaining;
}

/** The request joins the newest span or starts one, and the oldest spans may have ended. */
function takeWithLog(
  { limit, windowUs }: SlidingWindowLimit,
  numbers: Float64Array,
  at: number,
  log: SpanLog,
  now: number,
): number {
  if (log.units + 1 >= limit) return UNUSUAL;

  const ring = log.numbers;
  const newest = log.offsetOf(log.size - 1);
  const first = ring[newest + FIRST]!;
  const last = ring[newest + LAST]!;
  const joins = now === last || isShort(now - first, windowUs);
  if (joins && hasLargeSteps(last - first, ring[newest + UNITS]!, ring[newest + STEPS]!, limit)) {
    return UNUSUAL;
  }

  // The newest span has not ended, because the key is in use.
  const expired = now - windowUs;
  let ended = 0;
  while (log.lastAt(ended) <= expired) ended += 1;

  // The log must keep its ring. With only one span, the numbers might replace it.
  const kept = log.size - ended;
  const size = joins ? kept : kept + 1;
  if (size < 2 || size > log.capacity || log.isTooLargeFor(kept)) return UNUSUAL;

  for (; ended > 0; ended -= 1) log.remove(0);
  if (joins) {
    log.join(size - 1, now, 1);
  } else {
    log.pushUnit(now);
  }

  // As in summarize(): the numbers leave out the units of the oldest span that have expired.
  const oldest = log.start;
  const steps = ring[oldest + STEPS]!;
  const expiredSteps = stepsUpTo(ring[oldest + FIRST]!, ring[oldest + LAST]!, steps, expired);
  const used = log.units - unitsInSteps(ring[oldest + UNITS]!, steps, expiredSteps);
  numbers[at + SUMMARY_FIRST] = Math.max(ring[oldest + FIRST]!, expired + 1);
  numbers[at + SUMMARY_LAST] = now;
  numbers[at + SUMMARY_UNITS] = used;
  return limit - used;
}
