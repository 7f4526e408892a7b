// Replays a log against a ladder of limits, with the real algorithms on the time of the log.

import { createLimiter, type Limit, manualClock } from "tidegate";
import type { Log } from "tidegate-simulator";

/** The effect of one limit on a log. */
export interface Rung {
  /** Units per window. */
  readonly units: number;
  readonly limit: Limit;
  readonly refusedCallers: number;
  readonly refusedRequests: number;
  /** The callers that no higher rung refuses, most refused first. */
  readonly hitFirst: readonly { key: string; requests: number; refused: number }[];
}

interface LoggedCaller {
  requests: number;
  units: number;
  /** Its units in the last window, and the most that it had in any window. */
  inWindow: number;
  peak: number;
}

/** Each rung is just enough for this share of the callers. */
const QUANTILES = [0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 1];
const ROUND_NUMBERS = [1, 1.5, 2, 3, 5, 7, 10];
const MOST_LISTED = 10;

export function callersOf({ requests }: Log, windowMs: number): Map<string, LoggedCaller> {
  const callers = new Map<string, LoggedCaller>();
  let oldest = 0;
  for (const { atMs, key, cost = 1 } of requests) {
    for (; requests[oldest]!.atMs <= atMs - windowMs; oldest += 1)
      callers.get(requests[oldest]!.key)!.inWindow -= requests[oldest]!.cost ?? 1;
    const caller = callers.get(key) ?? { requests: 0, units: 0, inWindow: 0, peak: 0 };
    if (caller.requests === 0) callers.set(key, caller);
    caller.requests += 1;
    caller.units += cost;
    caller.inWindow += cost;
    caller.peak = Math.max(caller.peak, caller.inWindow);
  }
  return callers;
}

/** Returns round numbers of units per window, from the peak of the median caller to that of the busiest. */
export function stepsOf(callers: ReadonlyMap<string, LoggedCaller>): number[] {
  const peaks = Float64Array.from(callers.values(), ({ peak }) => peak).sort();
  return QUANTILES.map((share) => {
    const peak = Math.max(1, peaks[Math.ceil(share * peaks.length) - 1]!);
    const scale = 10 ** Math.floor(Math.log10(peak));
    return scale * ROUND_NUMBERS.find((round) => round * scale >= peak)!;
  });
}

/** Returns the rungs, highest first. */
export async function replayLadder(
  log: Log,
  callers: ReadonlyMap<string, LoggedCaller>,
  steps: readonly number[],
  limitOf: (units: number) => Limit,
): Promise<Rung[]> {
  const rungs: Rung[] = [];
  const hit = new Set<string>();
  for (const units of [...new Set(steps)].sort((a, b) => b - a)) {
    const limit = limitOf(units);
    const clock = manualClock(Math.round(log.startMs * 1_000));
    const limiter = createLimiter({ policies: { log: { limits: [limit] } }, clock });
    const refusals = new Map<string, number>();
    let refusedRequests = 0;
    for (const { atMs, key, cost = 1 } of log.requests) {
      // No algorithm refuses a caller whose whole traffic fits. That is most callers, so they need no memory.
      if (callers.get(key)!.units <= units) continue;
      clock.setUs(Math.round((log.startMs + atMs) * 1_000));
      if (limiter.checkNow({ policy: "log", key, cost })!.allowed) continue;
      refusals.set(key, (refusals.get(key) ?? 0) + 1);
      refusedRequests += 1;
    }
    await limiter.close();
    const hitFirst = [...refusals]
      .filter(([key]) => !hit.has(key))
      .sort((a, b) => b[1] - a[1])
      .slice(0, MOST_LISTED)
      .map(([key, refused]) => ({ key, requests: callers.get(key)!.requests, refused }));
    for (const key of refusals.keys()) hit.add(key);
    rungs.push({ units, limit, refusedCallers: refusals.size, refusedRequests, hitFirst });
  }
  return rungs;
}
