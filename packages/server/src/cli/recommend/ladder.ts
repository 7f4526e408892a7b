// Replays a log against a ladder of limits, with the real algorithms on the time of the log.

import { createLimiter, type Limit, manualClock } from "tidegate";
import type { Log } from "tidegate-simulator";
import type { ReportProgress } from "../progress.ts";

/** The effect of one limit on a log. */
export interface Rung {
  /** Units per window. */
  readonly units: number;
  readonly limit: Limit;
  readonly deniedCallers: number;
  readonly deniedRequests: number;
  /** The callers that no higher rung denies, most denied first. */
  readonly hitFirst: readonly { key: string; requests: number; denied: number }[];
}

interface LoggedCaller {
  readonly key: string;
  requests: number;
  units: number;
  /** Its units in the last window, and the most that it had in any window. */
  inWindow: number;
  peak: number;
}

/** Each rung is just enough for this share of the callers. */
const QUANTILES = [0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 1];
const ROUND_NUMBERS = [1, 1.5, 2, 3, 5, 7, 10];
const MAX_LISTED = 10;

/** Returns the caller of each request. A lookup by key in each replay would take as long as the algorithms. */
export function findCallers({ requests }: Log, windowMs: number): LoggedCaller[] {
  const byKey = new Map<string, LoggedCaller>();
  const callers: LoggedCaller[] = [];
  let oldest = 0;
  for (const { atMs, key, cost = 1 } of requests) {
    for (; requests[oldest]!.atMs <= atMs - windowMs; oldest += 1)
      callers[oldest]!.inWindow -= requests[oldest]!.cost ?? 1;
    const caller = byKey.get(key) ?? { key, requests: 0, units: 0, inWindow: 0, peak: 0 };
    if (caller.requests === 0) byKey.set(key, caller);
    caller.requests += 1;
    caller.units += cost;
    caller.inWindow += cost;
    caller.peak = Math.max(caller.peak, caller.inWindow);
    callers.push(caller);
  }
  return callers;
}

/** Returns round numbers of units per window, from the peak of the median caller to that of the busiest. */
export function chooseSteps(callers: ReadonlySet<LoggedCaller>): number[] {
  const peaks = Float64Array.from(callers, ({ peak }) => peak).sort();
  const steps = QUANTILES.map((share) => Math.max(1, peaks[Math.ceil(share * peaks.length) - 1]!));
  // The busiest caller is often far above the others, so further rungs fill the gaps.
  for (let units = steps[0]!; units < peaks.at(-1)!; units *= 3) steps.push(units);
  return steps.map((peak) => {
    const scale = 10 ** Math.floor(Math.log10(peak));
    return scale * ROUND_NUMBERS.find((round) => round * scale >= peak)!;
  });
}

/** Returns the rungs, highest first. */
export async function replayLadder(
  log: Log,
  callers: readonly LoggedCaller[],
  {
    steps,
    limitOf,
    report,
  }: { steps: readonly number[]; limitOf: (units: number) => Limit; report: ReportProgress },
): Promise<Rung[]> {
  const rungs: Rung[] = [];
  const hit = new Set<LoggedCaller>();
  for (const units of [...new Set(steps)].sort((a, b) => b - a)) {
    const limit = limitOf(units);
    const clock = manualClock(log.startMs);
    const limiter = createLimiter({ policies: { log: { limits: [limit] } }, clock });
    const denials = new Map<LoggedCaller, number>();
    let deniedRequests = 0;
    for (let index = 0; index < callers.length; index += 1) {
      const caller = callers[index]!;
      if (index % 10_000 === 0) report(`a limit of ${units}`, index / callers.length);
      // No algorithm denies a caller whose whole traffic fits. That is most callers, so they need no memory.
      if (caller.units <= units) continue;
      const { atMs, cost = 1 } = log.requests[index]!;
      clock.setUs(Math.round((log.startMs + atMs) * 1_000));
      if (limiter.checkNow({ policy: "log", key: caller.key, cost })!.allowed) continue;
      denials.set(caller, (denials.get(caller) ?? 0) + 1);
      deniedRequests += 1;
    }
    await limiter.close();
    const hitFirst = [...denials]
      .filter(([caller]) => !hit.has(caller))
      .sort((a, b) => b[1] - a[1])
      .slice(0, MAX_LISTED)
      .map(([{ key, requests }, denied]) => ({ key, requests, denied }));
    for (const caller of denials.keys()) hit.add(caller);
    rungs.push({ units, limit, deniedCallers: denials.size, deniedRequests, hitFirst });
  }
  return rungs;
}
