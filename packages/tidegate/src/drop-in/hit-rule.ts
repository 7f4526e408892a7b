// Other rate limiting libraries count "hits", and pass the numbers of their limit to the store with each call. This
// file translates those numbers into one of our limits.

import type { Limit } from "../algorithms/algorithms.ts";
import { fixedWindow } from "../algorithms/fixed-window/definition.ts";
import { slidingLog } from "../algorithms/sliding-log/definition.ts";
import { slidingWindow } from "../algorithms/sliding-window/definition.ts";
import { MAX_DURATION_MS } from "../options/duration-text.ts";
import { MAX_UNITS } from "../options/options.ts";

/** The numbers of one call. */
export interface HitRule {
  readonly windowMs: number;
  /** Most hits in a window. By default, all hits are counted, and none is denied. */
  readonly limit?: number;
  /** Whether the window slides. By default, the first hit of a key starts it. */
  readonly slides?: boolean;
  /** Number of hits to add or remove. Default 1. */
  readonly cost?: number;
  /** How long a denial blocks the key. Default 0. */
  readonly blockMs?: number;
}

/** Up to this limit, a sliding window is an exact log of its hits. Above it, that would take too much memory. */
export const MAX_LOGGED_HITS = 10_000;

export function buildLimit({ limit = MAX_UNITS, windowMs, slides }: HitRule): Limit {
  const options = {
    name: "hits",
    limit: Math.min(Math.floor(limit), MAX_UNITS),
    window: `${clampDuration(windowMs)}ms`,
  };

  const isUnlimited = limit >= MAX_UNITS;
  if (!slides || isUnlimited) return fixedWindow({ ...options, start: "first-request" });
  return limit <= MAX_LOGGED_HITS ? slidingLog(options) : slidingWindow(options);
}

/** The other libraries accept any number of milliseconds, such as Number.MAX_SAFE_INTEGER for "for ever". */
export function clampDuration(milliseconds: number): number {
  return Math.min(Math.max(Math.ceil(milliseconds), 1), MAX_DURATION_MS);
}
