// The options of uPlot for a chart: its axes, series and legend. Times are in seconds.

import uPlot from "uplot";
import { formatDuration, formatShort, formatTime } from "../format.ts";
import { linkToRange } from "../routes.ts";
import { currentRange, rangeBetween } from "../time-range.ts";
import { type ChartData, LAG_SECONDS } from "./chart-data.ts";
import { drawEvents } from "./draw-events.ts";
import { colourOf, type Line } from "./lines.ts";

/** The properties of a chart that stay the same while its data changes. */
export interface PlotSetup {
  lines: Line[];
  isSmall: boolean;
  /** True if the last step of the history has not ended. */
  isUnfinished: boolean;
}

const MINUTE = 60;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
/** The possible distances between the ticks of the time axis. */
const TICK_SECONDS = [
  ...[10, 30],
  ...[1, 2, 5, 10, 30].map((minutes) => minutes * MINUTE),
  ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR),
  ...[1, 2, 7, 30].map((days) => days * DAY),
];
const HEADROOM_FACTOR = 1.1;

const AXIS = {
  font: "12px system-ui",
  stroke: () => colourOf("muted"),
  grid: { stroke: () => colourOf("border"), width: 1 },
  ticks: { show: false },
};

// In pixels, `size` is the room for the labels, and `space` the least distance between them.
const TIME_AXIS: uPlot.Axis = {
  ...AXIS,
  size: 24,
  space: 70,
  incrs: TICK_SECONDS,
  values: (_, ticks) => ticks.map(formatTick),
};
const VALUE_AXIS: uPlot.Axis = {
  ...AXIS,
  size: 48,
  space: 24,
  values: (_, ticks) => ticks.map(formatShort),
};

export function createPlotOptions(
  setup: PlotSetup,
  getData: () => ChartData,
): Omit<uPlot.Options, "width" | "height"> {
  const { lines, isSmall } = setup;

  // The first series of uPlot is the time. `cursor` is the index of the point under the pointer, if there is one.
  const timeSeries: uPlot.Series = {
    label: "Time",
    value: (_plot, _value, _series, cursor) =>
      typeof cursor === "number"
        ? timeAtCursor(setup, getData(), cursor)
        : chooseSummary(setup, getData()).heading,
  };
  const lineSeries = lines.map(
    (line, index): uPlot.Series => ({
      ...styleOf(line),
      value(_plot, _value, _series, cursor) {
        const column = getData().recorded[index] ?? [];
        if (typeof cursor === "number") return valueAtCursor(column, cursor);
        return chooseSummary(setup, getData()).summarize(column.map((value) => value ?? 0));
      },
    }),
  );

  return {
    padding: [16, 20, 0, 0],
    legend: {
      show: !isSmall,
      markers: { width: 0, fill: (_, series) => `var(--${lines[series - 1]?.tone})` },
    },
    cursor: { y: false, drag: { setScale: false, dist: 3 } },
    scales: { y: { range: (_plot, _min, max) => [0, max * HEADROOM_FACTOR || 1] } },
    axes: [TIME_AXIS, VALUE_AXIS],
    series: [timeSeries, ...lineSeries],
    hooks: {
      drawAxes: [(plot) => drawEvents(plot, getData().events)],
      setSelect: [zoomToSelection],
    },
  };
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

/** Lines have no area, because the colours of areas would mix. */
function styleOf(line: Line): uPlot.Series {
  const style: uPlot.Series = {
    label: line.label,
    width: 2,
    dash: dashOf(line),
    stroke: () => colourOf(line.tone),
    points: { show: false },
  };
  if (uPlot.paths.stepped) style.paths = uPlot.paths.stepped({ align: 1 });
  return style;
}

function dashOf(line: Line) {
  if (line.kind === "limit") return [8, 6];
  return line.isSubset ? [3, 3] : [];
}

/** Returns the time of day or, at midnight, the date. */
function formatTick(seconds: number) {
  const date = new Date(seconds * 1_000);
  const time = date.toLocaleTimeString("en-GB").replace(/:00$/, "");
  return time === "00:00"
    ? date.toLocaleDateString("en-GB", { day: "numeric", month: "short" })
    : time;
}

function zoomToSelection(plot: uPlot) {
  const { left, width } = plot.select;
  const msAt = (x: number) => Math.round(1_000 * plot.posToVal(x, "x"));
  if (width > 0) location.hash = linkToRange(rangeBetween(msAt(left), msAt(left + width)));
}
