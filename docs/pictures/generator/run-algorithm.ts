// Sends the requests through a real limiter on a manual clock, and records its decisions. All numbers in the pictures
// come from here.

import { createLimiter, type Limit, manualClock } from "tidegate";
import { offeredAtMs, SHOWN_MS, WINDOW_MS } from "./offered.ts";

/** A request, its decision, and the time at which it proceeds: later than its arrival if it was queued. */
export interface Answered {
  readonly atMs: number;
  readonly allowed: boolean;
  readonly goesAtMs: number;
}

/** A number of units from an instant on. */
export interface Level {
  readonly atMs: number;
  readonly units: number;
}

/** Results of a run. */
export interface Run {
  readonly answered: readonly Answered[];
  /** Remaining units, as returned by the limiter. */
  readonly remaining: readonly Level[];
  /** For permits: units of crashed holders. */
  readonly orphaned: readonly Level[];
  /** Milliseconds until the limit is as if never used, from the last decision. */
  readonly resetAfterMs: number;
}

/** Start of a run: a multiple of all windows, unless a calendar needs another time. */
const START_MS = Date.UTC(2026, 0, 1);

/** Interval between two readings of the levels. */
const STEP_MS = 10;

/** Duration of a holder's work. Some holders crash. */
const WORK_MS = 1_200;
const CRASHES_EVERY = 5;

/** Runs one limit. */
export async function runAlgorithm(limit: Limit, startMs = START_MS): Promise<Run> {
  let nowMs = 0;
  const clock = { ...manualClock(), now: () => (startMs + nowMs) * 1_000 };
  const limiter = createLimiter({ policies: { api: { limits: [limit] } }, clock });
  const request = { policy: "api", key: "user:42" };
  const holds = limit.algorithm === "concurrency";
  const due = offeredAtMs();
  const working: { readonly id: string; readonly untilMs: number }[] = [];
  const answered: Answered[] = [];
  const remaining: Level[] = [];
  const orphaned: Level[] = [];
  let acquired = 0;
  let resetAfterMs = 0;
  for (; nowMs < SHOWN_MS; nowMs += STEP_MS) {
    while (working[0] !== undefined && working[0].untilMs <= nowMs) {
      await limiter.settle({ ...request, id: working.shift()!.id });
    }
    while (due[0] === nowMs) {
      due.shift();
      const id = `permit-${answered.length}`;
      const decision = holds
        ? await limiter.reserve(request, { id })
        : await limiter.check(request);
      const { allowed, delayMs } = decision;
      answered.push({ atMs: nowMs, allowed, goesAtMs: nowMs + delayMs });
      resetAfterMs = decision.resetAfterMs;
      if (!holds || !allowed) continue;
      acquired += 1;
      if (acquired % CRASHES_EVERY !== 0) working.push({ id, untilMs: nowMs + WORK_MS });
    }
    const left = (await limiter.peek(request)).remaining;
    note(remaining, nowMs, left);
    note(orphaned, nowMs, holds ? limit.limit - left - working.length : 0);
  }
  await limiter.close();
  return { answered, remaining, orphaned, resetAfterMs };
}

function note(levels: Level[], atMs: number, units: number): void {
  if (levels.at(-1)?.units !== units) levels.push({ atMs, units });
}

/**
 * Returns the period of one window's length (end excluded) in which the most requests proceed, and their number. If
 * several are equal, returns the first.
 */
export function busiestSpan(run: Run): { readonly fromMs: number; readonly count: number } {
  const goes = run.answered.filter(({ allowed }) => allowed).map(({ goesAtMs }) => goesAtMs);
  let busiest = { fromMs: 0, count: 0 };
  for (const fromMs of goes) {
    const count = goes.filter((at) => at >= fromMs && at < fromMs + WINDOW_MS).length;
    if (count > busiest.count) busiest = { fromMs, count };
  }
  return busiest;
}
