// Finds the periods whose history is missing, wholly or in part:
//
// - A running node writes at least once a minute, also without requests. So an empty minute was not quiet: no node was
//   running, or its history was lost.
// - A process that crashes, or stops while Redis is down, loses the intervals that it has not written yet.

import { FINE_TIER, MINUTE_MS, type Span, type Step } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { History } from "../history-resources.ts";
import { findRestart, findSilent } from "./events.ts";

/** The time that a node may take to write an interval. */
const WRITE_LAG_MS = 30_000;
/** A process that has not written again within this time had ended, unless it could not write. */
const NEXT_WRITE_MS = MINUTE_MS + FINE_TIER.stepMs;

interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The time in which a node may have served requests that it never recorded. */
export interface LostPeriod extends Period {
  readonly node: string;
}

interface StepTimes {
  /** The start of the first step. */
  readonly firstMs: number;
  readonly stepMs: number;
  readonly nowMs: number;
}

export function findUnrecorded(
  steps: readonly Step[],
  times: StepTimes,
  lost: readonly Period[] = [],
): History["unrecorded"] {
  const periods = joinPeriods([...findEmptyRuns(steps, times), ...lost]);
  return periods.map(({ fromMs, toMs }) => ({
    from: toIso(fromMs),
    to: toIso(Math.min(toMs, times.nowMs)),
  }));
}

/**
 * Returns the lost periods, as far as they are in a range.
 * @param knownMs up to this time, the spans have their latest state.
 */
export function findLost(spans: readonly Span[], range: Period, knownMs: number): LostPeriod[] {
  const silent = findSilent(spans, knownMs);
  const periods = silent.map((lifetime) => {
    const dueMs = findWritableTime(lifetime.seenMs + NEXT_WRITE_MS, spans, silent);
    return {
      node: lifetime.node,
      fromMs: Math.max(lifetime.seenMs, range.fromMs),
      toMs: Math.min(dueMs, findRestart(lifetime, spans), range.toMs),
    };
  });
  return periods.filter(({ fromMs, toMs }) => fromMs < toMs);
}

/** Returns the first time from `fromMs` on at which Redis was surely up: a node ran, and none had an outage. */
function findWritableTime(fromMs: number, spans: readonly Span[], silent: readonly Span[]): number {
  const isRunning = (span: Span) => !span.isOver && !silent.includes(span);
  const lifetimes = spans.filter(
    (span) => span.kind === "node" && (span.seenMs >= fromMs || isRunning(span)),
  );
  let timeMs = Math.max(fromMs, Math.min(...lifetimes.map(({ atMs }) => atMs)));

  const outages = spans.filter(({ kind }) => kind === "outage").sort((a, b) => a.atMs - b.atMs);
  for (const { atMs, seenMs } of outages) {
    // A node needs a moment to notice an outage.
    if (atMs <= timeMs + FINE_TIER.stepMs) timeMs = Math.max(timeMs, seenMs);
  }
  return timeMs;
}

function findEmptyRuns(steps: readonly Step[], { firstMs, stepMs, nowMs }: StepTimes): Period[] {
  const emptySteps = steps.flatMap(({ tallies, spans }, index) => {
    const fromMs = firstMs + index * stepMs;
    return tallies.length > 0 || spans.length > 0 ? [] : { fromMs, toMs: fromMs + stepMs };
  });

  // An idle node writes only one of the short steps in each minute, and not always the same one.
  const minLengthMs = stepMs < MINUTE_MS ? MINUTE_MS + WRITE_LAG_MS : MINUTE_MS;
  return joinPeriods(emptySteps).filter(
    ({ fromMs, toMs }) => Math.min(toMs, nowMs - WRITE_LAG_MS) - fromMs >= minLengthMs,
  );
}

/** Makes one period of those that touch or overlap. */
function joinPeriods(periods: readonly Period[]): Period[] {
  const joined: { fromMs: number; toMs: number }[] = [];
  for (const { fromMs, toMs } of periods.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const previous = joined.at(-1);
    if (previous !== undefined && fromMs <= previous.toMs)
      previous.toMs = Math.max(previous.toMs, toMs);
    else joined.push({ fromMs, toMs });
  }
  return joined;
}
