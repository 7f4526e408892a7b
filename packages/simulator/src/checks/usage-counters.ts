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
  readonly beyond?: number;
  /** For buckets: the cost is forgiven as far as it takes the units in use beyond this number. */
  readonly max?: number;
}

/** The largest excess over limit and allowance, and the virtual time of the first one. */
export interface Excess {
  readonly units: number;
  readonly trueUs: number;
}

/** Returns the largest excess over a limit plus `allowance` units, or 0. Requests must be in order of time. */
export function findExcess(
  limit: CompiledLimit,
  requests: readonly AllowedRequest[],
  allowance = 0,
): Excess {
  let units = 0;
  let trueUs = 0;
  const used = createUsageCounter(limit, requests[0]?.atUs ?? 0);
  for (const request of requests) {
    const beyond = used(request) - limit.limit - allowance - (request.beyond ?? 0);
    // Ignore rounding errors: buckets use fractions here, and whole numbers in the limiter.
    if (beyond <= 1e-3 || beyond <= units) continue;
    if (units === 0) trueUs = request.trueUs;
    units = beyond;
  }
  return { units, trueUs };
}

/** Creates a function that takes allowed requests in order of time and returns the units in use after each. */
export function createUsageCounter(
  limit: CompiledLimit,
  startUs: number,
): (request: AllowedRequest) => number {
  switch (limit.algorithm) {
    case "token-bucket":
    case "leaky-bucket":
      return bucketUse(limit.periodUs / limit.units, startUs);
    case "fixed-window":
      return limit.start === "first-request" ? ownWindowUse(limit.windowUs) : windowUse(limit);
    case "calendar-window":
      return windowUse(limit);
    case "sliding-window":
      return slidingUse(limit.windowUs);
    case "sliding-log":
      return logUse(limit.windowUs);
    case "concurrency":
      return permitUse(limit.windowUs);
  }
}

function bucketUse(unitUs: number, startUs: number) {
  let backUs = 0;
  return ({ atUs, cost, max = Number.POSITIVE_INFINITY }: AllowedRequest) => {
    // Count from the start: microseconds since 1970 are too large for a number to keep their fractions.
    const nowUs = atUs - startUs;
    backUs = Math.max(backUs, nowUs) + cost * unitUs;
    const used = (backUs - nowUs) / unitUs;
    const forgiven = Math.min(Math.max(used - max, 0), cost);
    backUs -= forgiven * unitUs;
    return used;
  };
}

/** Returns a number that identifies the window of a time. */
export function windowOf(limit: CompiledLimit, atUs: number): number {
  if (limit.algorithm === "calendar-window") return limit.calendar.boundariesAround(atUs)[1]!;
  return Math.floor(atUs / limit.windowUs);
}

function windowUse(limit: CompiledLimit) {
  let window = Number.NaN;
  let count = 0;
  return ({ atUs, cost }: AllowedRequest) => {
    const now = windowOf(limit, atUs);
    count = now === window ? count + cost : cost;
    window = now;
    return count;
  };
}

function ownWindowUse(windowUs: number) {
  let endUs = 0;
  let count = 0;
  return ({ atUs, cost }: AllowedRequest) => {
    if (atUs >= endUs) count = 0;
    if (count === 0) endUs = atUs + windowUs;
    count += cost;
    return count;
  };
}

function slidingUse(windowUs: number) {
  let window = Number.NaN;
  let count = 0;
  let before = 0;
  return ({ atUs, cost }: AllowedRequest) => {
    const now = Math.floor(atUs / windowUs);
    if (now !== window) {
      before = now === window + 1 ? count : 0;
      count = 0;
      window = now;
    }
    count += cost;
    const overlap = (now + 1) * windowUs - atUs;
    return count + Math.ceil((before * overlap) / windowUs - 1e-9);
  };
}

function permitUse(ttlUs: number) {
  let held: AllowedRequest[] = [];
  return (request: AllowedRequest) => {
    const isHeld = ({ atUs, endUs = 0 }: AllowedRequest) =>
      endUs > request.trueUs && atUs + ttlUs > request.atUs;
    held = [...held.filter(isHeld), request];
    return held.reduce((units, { cost }) => units + cost, 0);
  };
}

function logUse(windowUs: number) {
  const entries: AllowedRequest[] = [];
  let first = 0;
  let count = 0;
  return (request: AllowedRequest) => {
    entries.push(request);
    count += request.cost;
    for (; entries[first]!.atUs <= request.atUs - windowUs; first += 1) {
      count -= entries[first]!.cost;
    }
    return count;
  };
}
