// Turns a history into the numbers that a chart draws. A step is one interval of the history, such as a minute.
// All times are in seconds, as uPlot expects.

import type { History, HistoryEvent } from "../../src/node/history-resources.ts";
import { isFault } from "../faults.ts";
import { currentRange } from "../time-range.ts";
import type { Line } from "./lines.ts";

/** Nodes may take this long to add a request to the history. */
export const LAG_SECONDS = 20;
/** Nodes write the last requests of a step within this time after its end. */
const WRITE_SECONDS = 2;

/** A value for each visible step. It is null if it is unknown. */
type Column = (number | null)[];

export interface ChartData {
  stepStarts: number[];
  /** The end of the last step, or the present if that step is unfinished. */
  end: number;
  /** For each line, the values as they were recorded. The legend shows these. */
  recorded: Column[];
  /** The same, with estimates for the steps that the nodes are still writing. These are drawn. */
  estimated: Column[];
  events: HistoryEvent[];
}

export const toSeconds = (iso: string) => Date.parse(iso) / 1_000;

export function computeChartData(history: History, lines: Line[]): ChartData {
  const starts = listStepStarts(history);
  // A chosen range is shown in full, and so is a history with gaps, in which an empty step need not be idle.
  const showsAllSteps = Boolean(currentRange()) || history.gaps.length > 0;
  const firstStep = showsAllSteps ? 0 : findFirstVisibleStep(history);
  const visibleFrom = toSeconds(history.from) + (firstStep * history.stepMs) / 1_000;

  // If the history has gaps, a step without any count is unknown, not zero.
  const isUnknown = (step: number) =>
    history.gaps.length > 0 && !lines.some((line) => line.kind === "counts" && line.counts[step]);
  const valueAt = (line: Line, step: number) => {
    if (line.kind === "limit") return line.unitsPerStep;
    return isUnknown(step) ? null : (line.counts[step] ?? 0);
  };
  const recorded = lines.map((line) =>
    starts.map((_, step) => valueAt(line, step)).slice(firstStep),
  );

  return {
    stepStarts: starts.slice(firstStep),
    end: toSeconds(history.isUnfinished ? history.now : history.to),
    recorded,
    estimated: recorded.map((column) => withEstimates(column, history)),
    events: history.events.filter(({ at }) => firstStep === 0 || toSeconds(at) >= visibleFrom),
  };
}

/** The step in which the first node started begins with that start, so that its traffic is not drawn earlier. */
function listStepStarts({ from, to, stepMs, firstStartAt = from }: History) {
  const stepSeconds = stepMs / 1_000;
  const nodeStart = toSeconds(firstStartAt);
  const length = Math.round((toSeconds(to) - toSeconds(from)) / stepSeconds);

  return Array.from({ length }, (_, step) => {
    const start = toSeconds(from) + step * stepSeconds;
    const containsNodeStart = start < nodeStart && nodeStart < start + stepSeconds;
    return containsNodeStart ? nodeStart : start;
  });
}

/**
 * A live chart skips the idle steps at its start, so that recent traffic fills it. It begins one step before the first
 * request or fault, unless no node was running then. The lines play no role, so all charts of a page begin together.
 */
function findFirstVisibleStep({ from, stepMs, firstStartAt = from, policies, events }: History) {
  const firstRequestSteps = policies
    .map(({ points }) => points.findIndex(({ allowed, denied }) => allowed + denied > 0))
    .filter((step) => step >= 0);
  if (firstRequestSteps.length === 0) return 0;

  const stepOf = (at: string) => Math.floor((Date.parse(at) - Date.parse(from)) / stepMs);
  const faultSteps = events.filter(isFault).map(({ at }) => stepOf(at));
  const firstActive = Math.min(...firstRequestSteps, ...faultSteps);
  const wasRunningBefore = stepOf(firstStartAt) < firstActive;
  return Math.max(0, wasRunningBefore ? firstActive - 1 : firstActive);
}

/** Replaces the counts of the steps that the nodes are still writing by estimates of their final counts. */
function withEstimates(column: Column, { to, now, stepMs, isUnfinished }: History): Column {
  if (!isUnfinished) return column;

  const stepSeconds = stepMs / 1_000;
  const elapsedSeconds = toSeconds(now) - (toSeconds(to) - stepSeconds);
  const lastStep = column.length - 1;
  const result = [...column];

  // With steps of 60 s and a lag of 20 s, half of a step is written 50 s after its start.
  const writtenShare = (secondsSinceStart: number) =>
    (secondsSinceStart - LAG_SECONDS) / stepSeconds;

  // Just after a step has ended, the nodes are still writing that step too.
  if (elapsedSeconds < WRITE_SECONDS && lastStep > 0) {
    result[lastStep - 1] = estimateStep(
      result,
      lastStep - 1,
      writtenShare(stepSeconds + elapsedSeconds),
    );
  }
  result[lastStep] = estimateStep(result, lastStep, writtenShare(elapsedSeconds));
  return result;
}

/**
 * Scales the count of a partly written step to a whole step, so that steady traffic is a level line. Scaling stops at
 * the count of the previous step, because a short burst would otherwise become a peak that never happened.
 */
function estimateStep(column: Column, step: number, writtenShare: number) {
  const count = column[step] ?? null;
  if (count === null) return null;

  const previous = column[step - 1] ?? 0;
  const scaled = writtenShare > 0 ? count / writtenShare : Infinity;
  return Math.max(count, Math.min(previous, scaled));
}
