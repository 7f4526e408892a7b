// Finds the periods of which the history has nothing. A running node writes at least once a minute, also without
// requests. So an empty minute was not quiet: no node was running, or its history was lost.

import { MINUTE_MS, type Step } from "tidegate-control";
import { toIso } from "tidegate-control/base";
import type { History } from "../history-resources.ts";

/** The time that a node may take to write an interval. */
const WRITE_LAG_MS = 30_000;

interface StepTimes {
  /** The start of the first step. */
  readonly firstMs: number;
  readonly stepMs: number;
  readonly nowMs: number;
}

export function findUnrecorded(
  steps: readonly Step[],
  { firstMs, stepMs, nowMs }: StepTimes,
): History["unrecorded"] {
  const runs: { fromMs: number; toMs: number }[] = [];
  for (const [index, { tallies, spans }] of steps.entries()) {
    if (tallies.length > 0 || spans.length > 0) continue;

    const fromMs = firstMs + index * stepMs;
    const previous = runs.at(-1);
    if (previous?.toMs === fromMs) previous.toMs += stepMs;
    else runs.push({ fromMs, toMs: fromMs + stepMs });
  }

  // An idle node writes only one of the short steps in each minute, and not always the same one.
  const minLengthMs = stepMs < MINUTE_MS ? MINUTE_MS + WRITE_LAG_MS : MINUTE_MS;
  return runs
    .filter(({ fromMs, toMs }) => Math.min(toMs, nowMs - WRITE_LAG_MS) - fromMs >= minLengthMs)
    .map(({ fromMs, toMs }) => ({ from: toIso(fromMs), to: toIso(Math.min(toMs, nowMs)) }));
}
