// The loads under which the first example is timed in memory. A contender gets the name of its load as an argument.

import { REQUESTS_PER_MINUTE, replayTrace } from "../traffic/real-visitors.ts";
import { AMPLE, createRotation, EVERYDAY_LIMIT, WINDOW_MS } from "./settings.ts";

export interface Load {
  readonly limit: number;
  readonly windowMs: number;
  /** Returns a function that yields the visitor of each request. */
  openVisitors(): () => number;
}

/** Requests that a middleware gets at once. With real visitors, a contender gets one such batch in each round. */
export const BATCH = 100;

/** A minute of the real visitors' trace is replayed in this time, which is therefore their window. */
export const TRACE_MINUTE_MS = 3_000;
export const TRACE_ROUND_MS = (TRACE_MINUTE_MS * BATCH) / REQUESTS_PER_MINUTE;

export const FEW_KEYS = "100 busy keys";
export const MANY_KEYS = "100,000 busy keys";
export const REAL_VISITORS = "real visitors";

export const LOADS = {
  [FEW_KEYS]: { limit: AMPLE, windowMs: WINDOW_MS, openVisitors: () => createRotation(100) },
  [MANY_KEYS]: { limit: AMPLE, windowMs: WINDOW_MS, openVisitors: () => createRotation(100_000) },
  [REAL_VISITORS]: { limit: EVERYDAY_LIMIT, windowMs: TRACE_MINUTE_MS, openVisitors: replayTrace },
} satisfies Record<string, Load>;

export type LoadName = keyof typeof LOADS;
