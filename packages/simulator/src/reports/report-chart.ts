// Draws the chart of one configuration as SVG: requested, allowed and ideal units over time, and the faults.
// This file has the layout, the axes and the labels. chart-series.ts draws the rates.

import {
  type ChartInterval,
  drawPath,
  drawSeries,
  listIntervals,
  maxOf,
  type ScaledPlot,
} from "./chart-series.ts";
import { createTicks, createTimeTicks } from "./chart-ticks.ts";
import { escapeHtml } from "./escape-html.ts";
import { linesOf, markFault, NAMES_HEIGHT, type Plot, placeNames, round } from "./fault-marks.ts";
import { formatLength, formatTime } from "./log-times.ts";
import type { ConfigurationReport, Report } from "./report.ts";

/** In SVG units, like all lengths here. */
const MARGIN = { left: 62, right: 12, top: 26, bottom: 28 };
const PLOT_HEIGHT = 196;
const LABEL_GAP = 8;
/** Text stands on its baseline. This much lower, it is centred on a grid line. */
const HALF_TEXT_HEIGHT = 4;
/** From the point where the requested rate leaves the chart to the note about it. */
const NOTE_OFFSET = { x: 10, y: 14 };
const TIME_LABEL_WIDTH = 70;
const MAX_TIME_TICKS = 10;
const RATE_TICKS = 4;
/** The plot reaches a little above the highest rate. */
const HEADROOM = 1.05;
/** If the highest requested rate is more than this many times the other rates, the chart cuts it off. */
const MAX_REQUESTED_FACTOR = 1.5;

export interface ChartOptions {
  /** Unique in the page. */
  readonly id: string;
  /** In pixels, at the full size of its text. */
  readonly width: number;
  /** The result of `highestRate`. */
  readonly maxRate: number;
}

export function drawChart(
  report: Report,
  { timeline, name }: ConfigurationReport,
  { id, width, maxRate }: ChartOptions,
): string {
  const { durationMs, faults } = report;
  const { left } = MARGIN;
  const right = width - MARGIN.right;
  const x = (ms: number) => round(left + ((right - left) * ms) / durationMs);

  // The top margin has room for one line of fault names. Further lines push the plot down.
  const faultNames = placeNames(faults, { left, right, x });
  const top = MARGIN.top + NAMES_HEIGHT * Math.max(linesOf(faultNames) - 1, 0);
  const height = top + PLOT_HEIGHT + MARGIN.bottom;
  const topRate = maxRate * HEADROOM;
  const y = (rate: number) => round(top + PLOT_HEIGHT * (1 - rate / topRate));
  const plot = { left, right, top, height: PLOT_HEIGHT, x, y };

  const intervals = listIntervals(timeline, durationMs);
  const timeTicks = createTimeTicks(report, Math.min(width / TIME_LABEL_WIDTH, MAX_TIME_TICKS));
  const description = `${name}: allowed and ideal units per second over ${formatLength(durationMs)}`;
  return [
    `<svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${escapeHtml(description)}">`,
    `<clipPath id="${id}"><rect x="${left}" y="${top}" width="${right - left}" height="${PLOT_HEIGHT}"/></clipPath>`,
    ...faultNames.map((faultName) => markFault(faultName, plot)),
    drawLabel("units/s", left - LABEL_GAP, top - LABEL_GAP, "end"),
    ...createTicks(maxRate, RATE_TICKS).map((rate) => drawGridLine(rate, plot)),
    ...timeTicks.map(({ ms, label }) => drawLabel(label, x(ms), height - LABEL_GAP, "middle")),
    `<g clip-path="url(#${id})">`,
    ...drawSeries(intervals, plot, report),
    drawCutOffNote(intervals, topRate, plot),
    ...intervals.map((interval) => drawTooltip(interval, plot, report)),
    "</g></svg>",
  ].join("\n");
}

/** Returns the highest rate to show, in units per second. All charts of a report have this scale. */
export function highestRate({ configurations, durationMs }: Report): number {
  const intervals = configurations.flatMap(({ timeline }) => listIntervals(timeline, durationMs));
  const served = Math.max(maxOf(intervals, "allowed"), maxOf(intervals, "ideal")) || 1;
  const requested = maxOf(intervals, "requested");
  return requested <= served * MAX_REQUESTED_FACTOR ? Math.max(requested, served) : served;
}

/** Writes the highest requested rate as text if it does not fit into the chart; otherwise returns "". */
function drawCutOffNote(intervals: readonly ChartInterval[], topRate: number, plot: Plot): string {
  const firstCut = intervals.find(({ requested }) => requested > topRate);
  if (firstCut === undefined) return "";

  const note = `↑ requested: up to ${formatRate(maxOf(intervals, "requested"))}/s`;
  const cutX = plot.x(firstCut.fromMs);
  const isInRightHalf = cutX > (plot.left + plot.right) / 2;
  const position = isInRightHalf
    ? `x="${cutX - NOTE_OFFSET.x}" text-anchor="end"`
    : `x="${cutX + NOTE_OFFSET.x}"`;
  return `<text class="beyond" ${position} y="${plot.top + NOTE_OFFSET.y}">${note}</text>`;
}

/** Draws an invisible area over an interval, with its rates as a tooltip. */
function drawTooltip(interval: ChartInterval, { top, height, x }: Plot, report: Report): string {
  const { fromMs, untilMs } = interval;
  const time = report.isReplay ? formatTime(report, fromMs) : `${fromMs / 1_000} s`;
  const rates = (["requested", "ideal", "allowed"] as const).map(
    (series) => `${series} ${formatRate(interval[series])}/s`,
  );
  const area = `x="${x(fromMs)}" y="${top}" width="${round(x(untilMs) - x(fromMs))}" height="${height}"`;
  return `<rect class="hover" ${area}><title>${time}: ${rates.join(", ")}</title></rect>`;
}

function drawGridLine(rate: number, { left, right, y }: ScaledPlot): string {
  const line = drawPath("grid", `M${left} ${y(rate)}H${right}`);
  return line + drawLabel(formatRate(rate), left - LABEL_GAP, y(rate) + HALF_TEXT_HEIGHT, "end");
}

function drawLabel(text: string, x: number, y: number, anchor: "middle" | "end"): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${text}</text>`;
}

function formatRate(rate: number): string {
  return Number(rate.toPrecision(rate >= 1_000 ? 4 : 3)).toLocaleString("en-US");
}
