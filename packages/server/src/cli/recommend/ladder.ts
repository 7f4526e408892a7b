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
const PROGRESS_STEPS = 10_000;

type Callers = ReadonlyMap<string, LoggedCaller>;

/** Returns the callers by their keys. */
export function findCallers({ requests }: Log, windowMs: number, report: ReportProgress): Callers {
  const callers = new Map<string, LoggedCaller>();
  // A second iterator follows one window behind, because a long window may not fit in memory.
  const expiring = requests[Symbol.iterator]();
  let oldest = expiring.next().value;
  let count = 0;
  for (const { atMs, key, cost } of requests) {
    if (count++ % PROGRESS_STEPS === 0) report("peak rates", count / requests.length);
    for (; oldest.atMs <= atMs - windowMs; oldest = expiring.next().value)
      callers.get(oldest.key)!.inWindow -= oldest.cost;
    const caller = callers.get(key) ?? { key, requests: 0, units: 0, inWindow: 0, peak: 0 };
    if (caller.requests === 0) callers.set(key, caller);
    caller.requests += 1;
    caller.units += cost;
    caller.inWindow += cost;
    caller.peak = Math.max(caller.peak, caller.inWindow);
  }
  return callers;
}

/** Returns round numbers of units per window, from the peak of the median caller to that of the busiest. */
export function chooseSteps(callers: Callers): number[] {
  const peaks = Float64Array.from(callers.values(), ({ peak }) => peak).sort();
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
  callers: Callers,
  {
    steps,
    limitOf,
    report,
  }: { steps: readonly number[]; limitOf: (units: number) => Limit; report: ReportProgress },
): Promise<Rung[]> {
  const clock = manualClock(new Date(log.startMs));
  const trials = [...new Set(steps)]
    .sort((a, b) => b - a)
    .map((units) => {
      const limit = limitOf(units);
      const limiter = createLimiter({ policies: { log: { limits: [limit] } }, clock });
      return { units, limit, limiter, denials: new Map<LoggedCaller, number>() };
    });
  let count = 0;
  for (const { atMs, key, cost } of log.requests) {
    if (count++ % PROGRESS_STEPS === 0) report("limits", count / log.requests.length);
    const caller = callers.get(key)!;
    clock.setUs(Math.round((log.startMs + atMs) * 1_000));
    for (const { units, limiter, denials } of trials) {
      // No algorithm denies a caller if its whole traffic fits, or twice its peak. So most callers need no memory.
      if (Math.min(caller.units, 2 * caller.peak) <= units) continue;
      if (!limiter.checkNow({ policy: "log", key, cost })!.allowed)
        denials.set(caller, (denials.get(caller) ?? 0) + 1);
    }
  }
  const rungs: Rung[] = [];
  const hit = new Set<LoggedCaller>();
  for (const { units, limit, limiter, denials } of trials) {
    const deniedRequests = [...denials.values()].reduce((sum, denied) => sum + denied, 0);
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
