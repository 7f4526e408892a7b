// Turns a history into the numbers that a chart draws. A step is one interval of the history, such as a minute.
// The history has ISO times. The chart has seconds since the epoch, as uPlot expects. A `step` is the index of a step.

import type { History, HistoryEvent } from "../../src/node/history-resources.ts";
import { isFault } from "../faults.ts";
import { toSeconds } from "../format.ts";
import { type Band, listBands, listUnrecorded } from "./bands.ts";
import type { Line } from "./lines.ts";
import { type Column, withoutFalseDrop } from "./unfinished-steps.ts";

/** The properties of a chart that stay the same while its data changes. */
export interface PlotSetup {
  lines: Line[];
  isSmall: boolean;
  /** True if the last step of the history has not ended. */
  isUnfinished: boolean;
}

export interface ChartData {
  stepStarts: number[];
  /** The end of the last step, or the present if that step is unfinished. */
  end: number;
  /** For each line, the values as they were recorded. The legend shows these. */
  recorded: Column[];
  /** The same, without the steps that the nodes are still writing. */
  drawn: Column[];
  bands: Band[];
  events: HistoryEvent[];
}

/** A chart is live unless the user has chosen a time range. */
export function computeChartData(
  history: History,
  lines: Line[],
  { isLive }: { isLive: boolean },
): ChartData {
  const starts = listStepStarts(history);
  // A chosen range is shown in full, and so is a history with gaps, in which an empty step need not be idle.
  const showsAllSteps = !isLive || history.gaps.length > 0 || listUnrecorded(history).length > 0;
  const firstStep = showsAllSteps ? 0 : findFirstVisibleStep(history);
  const visibleFromSeconds = toSeconds(history.from) + (firstStep * history.stepMs) / 1_000;

  const visibleSteps = [...starts.keys()].slice(firstStep);
  const recorded = listColumns(history, lines, visibleSteps);

  return {
    stepStarts: starts.slice(firstStep),
    end: toSeconds(history.isUnfinished ? history.now : history.to),
    recorded,
    drawn: recorded.map((column) => withoutFalseDrop(column, history)),
    bands: listBands(history),
    events: history.events.filter(
      ({ at }) => firstStep === 0 || toSeconds(at) >= visibleFromSeconds,
    ),
  };
}

function listColumns(history: History, lines: Line[], steps: number[]): Column[] {
  const { gaps, unrecorded, stepMs } = history;
  function isUnknown(step: number) {
    const startMs = Date.parse(history.from) + step * stepMs;
    const isUnrecorded = unrecorded.some(
      ({ from, to }) => Date.parse(from) <= startMs && startMs < Date.parse(to),
    );
    // If history is missing, a step without any count is unknown, not zero. The counts of other nodes are still drawn.
    const hasCounts = lines.some((line) => line.kind === "counts" && line.counts[step]);
    return (isUnrecorded || gaps.length > 0) && !hasCounts;
  }

  return lines.map((line) => {
    if (line.kind === "limit") return steps.map(() => line.unitsPerStep);
    return steps.map((step) => (isUnknown(step) ? null : (line.counts[step] ?? null)));
  });
}

/** If the first node started at 12:00:40, the step of 12:00 starts at 12:00:40, so that no traffic is drawn before. */
function listStepStarts({ from, to, stepMs, firstStartAt = from }: History) {
  const stepSeconds = stepMs / 1_000;
  const nodeStartSeconds = toSeconds(firstStartAt);
  const length = Math.round((toSeconds(to) - toSeconds(from)) / stepSeconds);

  return Array.from({ length }, (_, step) => {
    const start = toSeconds(from) + step * stepSeconds;
    const containsNodeStart = start < nodeStartSeconds && nodeStartSeconds < start + stepSeconds;
    return containsNodeStart ? nodeStartSeconds : start;
  });
}

/**
 * A live chart skips the idle steps at its start, so that recent traffic fills it. It begins one step before the first
 * request or fault, unless no node was running then.
 * It looks at all policies, and not only at the lines of one chart, so that all charts of a page begin together.
 */
function findFirstVisibleStep({ from, stepMs, firstStartAt = from, policies, events }: History) {
  const firstRequestSteps = policies
    .map(({ points }) => points.findIndex(({ allowed, denied }) => allowed + denied > 0))
    .filter((step) => step >= 0);
  if (firstRequestSteps.length === 0) return 0;

  const stepOf = (at: string) => Math.floor((Date.parse(at) - Date.parse(from)) / stepMs);
  const faultSteps = events.filter(isFault).map(({ at }) => stepOf(at));
  const firstActiveStep = Math.min(...firstRequestSteps, ...faultSteps);
  const wasRunningBefore = stepOf(firstStartAt) < firstActiveStep;
  return Math.max(0, wasRunningBefore ? firstActiveStep - 1 : firstActiveStep);
}
