// The options of uPlot for a chart: its axes, series and legend. Times are in seconds.

import uPlot from "uplot";
import { formatShort } from "../format.ts";
import { linkToRange } from "../routes.ts";
import { rangeBetween } from "../time-range.ts";
import type { ChartData, PlotSetup } from "./chart-data.ts";
import { drawEvents } from "./draw-events.ts";
import { describeLine, describeTime } from "./legend.ts";
import { colourOf, type Line } from "./lines.ts";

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

  // The first series of uPlot is the time. Its `value` functions give the texts of the legend.
  const timeSeries: uPlot.Series = {
    label: "Time",
    value: (_plot, _value, _series, cursor) => describeTime(setup, getData(), cursor),
  };
  const lineSeries = lines.map(
    (line, index): uPlot.Series => ({
      ...styleOf(line),
      value: (_plot, _value, _series, cursor) => describeLine(setup, getData(), index, cursor),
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
      drawAxes: [(plot) => drawEvents(plot, getData())],
      setSelect: [zoomToSelection],
    },
  };
}

/** Lines have no area, because the colours of areas would mix. */
function styleOf(line: Line): uPlot.Series {
  const style: uPlot.Series = {
    label: line.label,
    width: 2,
    dash: dashOf(line),
    stroke: () => colourOf(line.tone),
    points: { show: false },
  };
  if (uPlot.paths.stepped) style.paths = uPlot.paths.stepped({ align: 1, alignGaps: 1 });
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
