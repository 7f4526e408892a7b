// The texts in the legend of a chart: the values under the pointer or, without a pointer, a summary of each line.
// A step is one interval of the history, such as a minute. Times are in seconds.

import { formatDuration, formatShort, formatTime } from "../format.ts";
import { currentRange } from "../time-range.ts";
import type { ChartData, PlotSetup } from "./chart-data.ts";
import { LAG_SECONDS } from "./unfinished-steps.ts";

/** The index of the point under the pointer, if there is one. */
type Cursor = number | null;

export function describeTime(setup: PlotSetup, data: ChartData, cursor: Cursor) {
  if (typeof cursor === "number") return timeAtCursor(setup, data, cursor);
  return chooseSummary(setup, data).heading;
}

export function describeLine(setup: PlotSetup, data: ChartData, lineIndex: number, cursor: Cursor) {
  const column = data.recorded[lineIndex] ?? [];
  if (typeof cursor === "number") return valueAtCursor(column, cursor);
  return chooseSummary(setup, data).summarize(column.map((value) => value ?? 0));
}

/** What the legend shows while the pointer is not on the chart. */
interface Summary {
  heading: string;
  summarize(values: number[]): string;
}

function chooseSummary(
  { lines, isUnfinished }: PlotSetup,
  { stepStarts, end }: ChartData,
): Summary {
  // A limit applies to one step, so a total beside it would mislead.
  if (lines.some(({ kind }) => kind === "limit")) {
    return { heading: "Peak", summarize: (values) => formatShort(Math.max(...values)) };
  }

  // A live page has current figures. The history lags, so its total would contradict them.
  const isLive = !currentRange();
  if (isLive) return { heading: `About ${LAG_SECONDS} s behind`, summarize: () => "" };

  const span = formatDuration(1_000 * (end - (stepStarts[0] ?? end)));
  return {
    heading: isUnfinished ? `Total, last ${span}` : `Total over ${span}`,
    summarize: (values) => formatShort(values.reduce((sum, value) => sum + value, 0)),
  };
}

function timeAtCursor({ isUnfinished }: PlotSetup, { stepStarts }: ChartData, cursor: number) {
  const start = stepAtCursor(stepStarts, cursor);
  if (start === undefined) return "unknown";

  const time = formatTime(new Date(start * 1_000).toISOString());
  const isLastStep = cursor >= stepStarts.length - 1;
  return isLastStep && isUnfinished ? `${time}, so far` : time;
}

function valueAtCursor(column: (number | null)[], cursor: number) {
  const value = stepAtCursor(column, cursor);
  return typeof value === "number" ? formatShort(value) : "unknown";
}

/** The plot has one more point than there are steps. That point belongs to the last step. */
const stepAtCursor = <T>(steps: T[], cursor: number) => steps[Math.min(cursor, steps.length - 1)];
