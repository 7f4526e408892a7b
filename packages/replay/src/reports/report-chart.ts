// Draws the chart of a report as SVG: the requested and the allowed units over time. page-style.ts has its classes.

import { createTicks, createTimeTicks } from "./chart-ticks.ts";
import { formatLength, formatTime } from "./log-times.ts";
import type { Report } from "./report.ts";

/** In SVG units, like all lengths here. */
const MARGIN = { left: 62, right: 12, top: 26, bottom: 28 };
const PLOT_HEIGHT = 196;
const HEIGHT = MARGIN.top + PLOT_HEIGHT + MARGIN.bottom;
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
/** If the highest requested rate is more than this many times the highest allowed one, the chart cuts it off. */
const MAX_REQUESTED_FACTOR = 1.5;

/** One interval of the timeline. Its rates are in units per second. */
interface Interval {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly requested: number;
  readonly allowed: number;
}

type Series = "requested" | "allowed";

/** The area inside the axes. `x` and `y` return the coordinates of a time and of a rate. */
interface Plot {
  readonly left: number;
  readonly right: number;
  readonly x: (ms: number) => number;
  readonly y: (rate: number) => number;
}

/** @param width in pixels, at the full size of the chart's text. */
export function drawChart(report: Report, width: number): string {
  const { durationMs } = report;
  const intervals = listIntervals(report);
  const maxRate = chooseMaxRate(intervals);
  const topRate = maxRate * HEADROOM;

  const { left, top } = MARGIN;
  const right = width - MARGIN.right;
  const x = (ms: number) => round(left + ((right - left) * ms) / durationMs);
  const y = (rate: number) => round(top + PLOT_HEIGHT * (1 - rate / topRate));
  const plot = { left, right, x, y };

  const timeTicks = createTimeTicks(report, Math.min(width / TIME_LABEL_WIDTH, MAX_TIME_TICKS));
  const id = `plot-${width}`;
  const description = `Requested and allowed units per second over ${formatLength(durationMs)}`;
  return [
    `<svg viewBox="0 0 ${width} ${HEIGHT}" role="img" aria-label="${description}">`,
    `<clipPath id="${id}"><rect x="${left}" y="${top}" width="${right - left}" height="${PLOT_HEIGHT}"/></clipPath>`,
    drawLabel("units/s", left - LABEL_GAP, top - LABEL_GAP, "end"),
    ...createTicks(maxRate, RATE_TICKS).map((rate) => drawGridLine(rate, plot)),
    ...timeTicks.map(({ ms, label }) => drawLabel(label, x(ms), HEIGHT - LABEL_GAP, "middle")),
    `<g clip-path="url(#${id})">`,
    shadeDenials(intervals, plot),
    drawSteps(intervals, "requested", plot),
    drawSteps(intervals, "allowed", plot),
    drawCutOffNote(intervals, topRate, plot),
    ...intervals.map((interval) => drawTooltip(interval, plot, report)),
    "</g></svg>",
  ].join("\n");
}

function listIntervals({ timeline, durationMs }: Report): Interval[] {
  const { intervalMs, units, allowedUnits } = timeline;
  return units.map((_, index) => {
    const fromMs = index * intervalMs;
    // The last interval may be shorter than the others.
    const untilMs = Math.min(fromMs + intervalMs, durationMs);
    const rateOf = (sums: readonly number[]) => (sums[index]! * 1_000) / (untilMs - fromMs);
    return { fromMs, untilMs, requested: rateOf(units), allowed: rateOf(allowedUnits) };
  });
}

/** Returns the highest rate to show. */
function chooseMaxRate(intervals: readonly Interval[]): number {
  const allowed = maxOf(intervals, "allowed") || 1;
  const requested = maxOf(intervals, "requested");
  return requested <= allowed * MAX_REQUESTED_FACTOR ? Math.max(requested, allowed) : allowed;
}

function maxOf(intervals: readonly Interval[], series: Series): number {
  return Math.max(...intervals.map((interval) => interval[series]));
}

/** Fills the gap between the requested and the allowed rate. */
function shadeDenials(intervals: readonly Interval[], { x, y }: Plot): string {
  const boxes = intervals
    .filter(({ requested, allowed }) => requested > allowed)
    .map(
      ({ fromMs, untilMs, requested, allowed }) =>
        `M${x(fromMs)} ${y(requested)}H${x(untilMs)}V${y(allowed)}H${x(fromMs)}Z`,
    );
  return drawPath("denied", boxes.join(""));
}

/** Draws a line that is level within each interval. */
function drawSteps(intervals: readonly Interval[], series: Series, { x, y }: Plot): string {
  const steps = intervals.map((interval, index) => {
    const command = index === 0 ? "M" : "L";
    return `${command}${x(interval.fromMs)} ${y(interval[series])}H${x(interval.untilMs)}`;
  });
  return drawPath(series, steps.join(""));
}

/** Writes the highest requested rate as text if it does not fit into the chart; otherwise returns "". */
function drawCutOffNote(intervals: readonly Interval[], topRate: number, plot: Plot): string {
  const firstCut = intervals.find(({ requested }) => requested > topRate);
  if (firstCut === undefined) return "";

  const note = `↑ requested: up to ${formatRate(maxOf(intervals, "requested"))}/s`;
  const cutX = plot.x(firstCut.fromMs);
  const isInRightHalf = cutX > (plot.left + plot.right) / 2;
  const position = isInRightHalf
    ? `x="${cutX - NOTE_OFFSET.x}" text-anchor="end"`
    : `x="${cutX + NOTE_OFFSET.x}"`;
  return `<text class="beyond" ${position} y="${MARGIN.top + NOTE_OFFSET.y}">${note}</text>`;
}

/** Draws an invisible area over an interval, with its rates as a tooltip. */
function drawTooltip(interval: Interval, { x }: Plot, report: Report): string {
  const { fromMs, untilMs, requested, allowed } = interval;
  const rates = `requested ${formatRate(requested)}/s, allowed ${formatRate(allowed)}/s`;
  const area = `x="${x(fromMs)}" y="${MARGIN.top}" width="${round(x(untilMs) - x(fromMs))}" height="${PLOT_HEIGHT}"`;
  return `<rect class="hover" ${area}><title>${formatTime(report, fromMs)}: ${rates}</title></rect>`;
}

function drawGridLine(rate: number, { left, right, y }: Plot): string {
  const line = drawPath("grid", `M${left} ${y(rate)}H${right}`);
  return line + drawLabel(formatRate(rate), left - LABEL_GAP, y(rate) + HALF_TEXT_HEIGHT, "end");
}

function drawPath(style: string, commands: string): string {
  return `<path class="${style}" d="${commands}"/>`;
}

function drawLabel(text: string, x: number, y: number, anchor: "middle" | "end"): string {
  return `<text x="${x}" y="${y}" text-anchor="${anchor}">${text}</text>`;
}

function formatRate(rate: number): string {
  return Number(rate.toPrecision(rate >= 1_000 ? 4 : 3)).toLocaleString("en-US");
}

/** Two decimals are enough for a coordinate. */
function round(number: number): number {
  return Math.round(number * 100) / 100;
}
