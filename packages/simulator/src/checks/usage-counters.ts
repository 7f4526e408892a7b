// Counts the units of one key that are in use, by the definition of each algorithm. It shares no code with the limiter,
// so that it can check it.

import type { CompiledLimit } from "tidegate/internal";

export interface AllowedRequest {
  /** Time on the clock that the limit uses, such as the store's. */
  readonly atUs: number;
  readonly cost: number;
  /** The same moment in virtual time. */
  readonly trueUs: number;
  /** The end of its work, in virtual time. Only with a backend. */
  readonly endUs?: number | undefined;
  /** Extra units that are tolerated for this request only. */
  readonly toleratedUnits?: number;
  /** For buckets: the cost is forgiven as far as it takes the units in use beyond this number. */
  readonly forgivenAbove?: number;
}

type Bound = "lower" | "upper";

export interface Excess {
  /** The largest excess over the limit and its allowance. */
  readonly units: number;
  /** The virtual time of the first excess. */
  readonly trueUs: number;
}

/** Takes the allowed requests of a key in order of time, and returns the units in use after each. */
export type UsageCounter = (request: AllowedRequest) => number;

/** Buckets use fractions here, and whole numbers in the limiter. A smaller excess is a rounding error. */
const MIN_EXCESS = 1e-3;
/** Keeps a floating-point error from rounding a whole number up. */
const EPSILON = 1e-9;

/** Returns the largest excess over a limit plus `allowance` units, or 0. Requests must be in order of time. */
export function findExcess(
  limit: CompiledLimit,
  requests: readonly AllowedRequest[],
  allowance = 0,
): Excess {
  const count = createUsageCounter(limit, requests[0]?.atUs ?? 0, "lower");
  return findExcessOfCounter(count, requests, { capacity: limit.limit, allowance });
}

/** Like `findExcess`, for units that are counted in another way than by an algorithm. */
export function findExcessOfCounter(
  count: UsageCounter,
  requests: readonly AllowedRequest[],
  { capacity, allowance }: { readonly capacity: number; readonly allowance: number },
): Excess {
  let units = 0;
  let trueUs = 0;

  for (const request of requests) {
    const excess = count(request) - capacity - allowance - (request.toleratedUnits ?? 0);
    if (excess <= MIN_EXCESS || excess <= units) continue;
    if (units === 0) trueUs = request.trueUs;
    units = excess;
  }
  return { units, trueUs };
}

/**
 * @param startUs the time of the first request.
 * @param bound whether to return the fewest or the most units that a sliding window may count.
 */
export function createUsageCounter(
  limit: CompiledLimit,
  startUs: number,
  bound: Bound,
): UsageCounter {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return bucketCounter(limit.periodUs / limit.units, startUs);
    case "fixed-window":
      if (limit.start === "first-request") return firstRequestWindowCounter(limit.windowUs);
      return alignedWindowCounter(limit);
    case "calendar-window":
      return alignedWindowCounter(limit);
    case "sliding-window":
      if (limit.hasCounters) return slidingWindowCounter(limit.windowUs);
      return slidingLogCounter(lifeOfUnitUs(limit, bound));
    case "sliding-log":
      return slidingLogCounter(limit.windowUs);
    case "concurrency":
      return permitCounter(limit.windowUs);
  }
}

/** Each unit counts for the length of a sliding window, give or take a twentieth. A limit of up to 20 is exact. */
function lifeOfUnitUs({ limit, windowUs }: CompiledLimit, bound: Bound): number {
  if (limit <= 20) return windowUs;
  return (bound === "lower" ? 0.95 : 1.05) * windowUs;
}

/** Returns a number that identifies the window of a time. */
export function windowOf(limit: CompiledLimit, atUs: number): number {
  if (limit.algorithm === "calendar-window") return limit.calendar.boundariesAround(atUs)[1]!;
  return Math.floor(atUs / limit.windowUs);
}

/** GCRA: the state is the time at which the bucket is full again. */
function bucketCounter(usPerUnit: number, startUs: number): UsageCounter {
  let fullAtUs = 0;
  return ({ atUs, cost, forgivenAbove = Number.POSITIVE_INFINITY }) => {
    // Count from the start: microseconds since 1970 are too large for a number to keep their fractions.
    const nowUs = atUs - startUs;
    fullAtUs = Math.max(fullAtUs, nowUs) + cost * usPerUnit;
    const used = (fullAtUs - nowUs) / usPerUnit;

    const forgiven = Math.min(Math.max(used - forgivenAbove, 0), cost);
    fullAtUs -= forgiven * usPerUnit;
    return used;
  };
}

function alignedWindowCounter(limit: CompiledLimit): UsageCounter {
  let currentWindow: number | undefined;
  let used = 0;
  return ({ atUs, cost }) => {
    const window = windowOf(limit, atUs);
    if (window !== currentWindow) used = 0;
    currentWindow = window;
    used += cost;
    return used;
  };
}

function firstRequestWindowCounter(windowUs: number): UsageCounter {
  let endUs = 0;
  let used = 0;
  return ({ atUs, cost }) => {
    if (atUs >= endUs) used = 0;
    if (used === 0) endUs = atUs + windowUs;
    used += cost;
    return used;
  };
}

/** The previous window counts as far as it overlaps the last `windowUs`. */
function slidingWindowCounter(windowUs: number): UsageCounter {
  let currentWindow: number | undefined;
  let current = 0;
  let previous = 0;
  return ({ atUs, cost }) => {
    const window = Math.floor(atUs / windowUs);
    if (window !== currentWindow) {
      previous = window - 1 === currentWindow ? current : 0;
      current = 0;
      currentWindow = window;
    }

    current += cost;
    const overlapUs = (window + 1) * windowUs - atUs;
    return current + Math.ceil((previous * overlapUs) / windowUs - EPSILON);
  };
}

function slidingLogCounter(windowUs: number): UsageCounter {
  const entries: AllowedRequest[] = [];
  let oldest = 0;
  let used = 0;
  return (request) => {
    entries.push(request);
    used += request.cost;

    // The loop ends at the new entry, at the latest.
    while (entries[oldest]!.atUs <= request.atUs - windowUs) {
      used -= entries[oldest]!.cost;
      oldest += 1;
    }
    return used;
  };
}

/** A request holds its permits until its work ends, or until they expire. */
function permitCounter(ttlUs: number): UsageCounter {
  let holders: AllowedRequest[] = [];
  return (request) => {
    const stillHolds = ({ atUs, endUs = 0 }: AllowedRequest) =>
      endUs > request.trueUs && atUs + ttlUs > request.atUs;
    holders = [...holders.filter(stillHolds), request];
    return holders.reduce((units, { cost }) => units + cost, 0);
  };
}
