// Draws the chart of one configuration: requested, allowed and ideal units over time, and the faults.

import { DAY_MS } from "../scenario/shared-schemas.ts";
import { escapeHtml } from "./escape-html.ts";
import { linesOf, markFault, NAMES_HEIGHT, type Plot, placeNames, round } from "./fault-marks.ts";
import { formatLength, formatTime, localMs } from "./log-times.ts";
import type { ConfigurationReport, Report } from "./report.ts";

const LEFT = 62;
const RIGHT = 12;
const TOP = 26;
const BOTTOM = 28;
const PLOT_HEIGHT = 196;

/** If the highest requested rate is more than this many times the other rates, the chart cuts it off. */
const ASKED_SHOWN = 1.5;

/** Returns the highest rate to show, in units per second. All charts of a report have this scale. */
export function highestRate({ configurations, durationMs }: Report): number {
  const lines = configurations.map(({ timeline }) => linesOfTime(timeline, durationMs));
  const answered = Math.max(...lines.flatMap(({ allowed, ideal }) => [...allowed, ...ideal])) || 1;
  const asked = Math.max(...lines.flatMap((line) => line.asked));
  return asked <= answered * ASKED_SHOWN ? Math.max(asked, answered) : answered;
}

export interface ChartOptions {
  /** Unique in the page. */
  readonly id: string;
  /** In pixels, at the full size of its text. */
  readonly width: number;
  /** The result of `highestRate`. */
  readonly max: number;
}

/** Returns the chart as SVG. */
export function drawChart(
  report: Report,
  configuration: ConfigurationReport,
  { id, width, max }: ChartOptions,
): string {
  const right = width - RIGHT;
  const { durationMs, faults } = report;
  const { timeline, name } = configuration;
  const x = (ms: number) => round(LEFT + ((right - LEFT) * ms) / durationMs);
  const names = placeNames(faults, { left: LEFT, right, x });
  const top = TOP + NAMES_HEIGHT * Math.max(linesOf(names) - 1, 0);
  const height = top + PLOT_HEIGHT + BOTTOM;
  const highest = max * 1.05;
  const y = (rate: number) => round(top + PLOT_HEIGHT * (1 - rate / highest));
  const label = `${name}: allowed and ideal units per second over ${formatLength(durationMs)}`;
  const room = `x="${LEFT}" y="${top}" width="${right - LEFT}" height="${PLOT_HEIGHT}"`;
  const lines = linesOfTime(timeline, durationMs);
  const plot = { left: LEFT, right, top, height: PLOT_HEIGHT, x };
  return [
    `<svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${escapeHtml(label)}">`,
    `<clipPath id="${id}"><rect ${room}/></clipPath>`,
    ...names.map((named) => markFault(named, plot)),
    `<text x="${LEFT - 8}" y="${top - 8}" text-anchor="end">units/s</text>`,
    ...createTicks(max, 4).map((rate) => drawLevel(rate, y(rate), right)),
    ...createTimeTicks(report, Math.min(width / 70, 10)).map(
      ([ms, text]) => `<text x="${x(ms)}" y="${height - 8}" text-anchor="middle">${text}</text>`,
    ),
    `<g clip-path="url(#${id})">`,
    ...drawLines(lines, x, y, report),
    drawBeyond(lines, highest, plot),
    ...drawFigures(lines, plot, report),
    "</g></svg>",
  ].join("\n");
}

/** The style of the page has six colours for streams. */
export function classOfStream(index: number): string {
  return `stream s${index % 6}`;
}

/** Rates for each interval, in units per second. */
interface ChartLines {
  readonly asked: readonly number[];
  readonly allowed: readonly number[];
  readonly ideal: readonly number[];
  /** Empty if there is only one stream. */
  readonly streams: readonly (readonly number[])[];
  /** Returns the start of an interval, in milliseconds since the start of the simulation. */
  readonly beginMs: (at: number) => number;
}

function linesOfTime(
  { intervalMs, units, allowedUnits, idealUnits, streams }: ConfigurationReport["timeline"],
  durationMs: number,
): ChartLines {
  // The last interval may be shorter than the others.
  const toRates = (counts: readonly number[]) =>
    counts.map((count, at) => (count * 1_000) / Math.min(intervalMs, durationMs - at * intervalMs));
  return {
    asked: toRates(units),
    allowed: toRates(allowedUnits),
    ideal: toRates(idealUnits),
    streams: streams.length < 2 ? [] : streams.map(toRates),
    beginMs: (at) => Math.min(at * intervalMs, durationMs),
  };
}

function drawLines(
  { asked, allowed, ideal, streams, beginMs }: ChartLines,
  x: (ms: number) => number,
  y: (rate: number) => number,
  { isReplay }: Report,
): string[] {
  const edge = (at: number) => x(beginMs(at));
  const steps = (line: readonly number[]) => {
    return line.map((rate, at) => `${at === 0 ? "M" : "L"}${edge(at)} ${y(rate)}H${edge(at + 1)}`);
  };
  /** Fills the area between two lines, in the intervals in which the first is on this side of the second. */
  const gaps = (first: readonly number[], side: "above" | "below", second: readonly number[]) => {
    return first.flatMap((rate, at) => {
      const isShown = side === "above" ? rate > second[at]! : rate < second[at]!;
      return isShown
        ? `M${edge(at)} ${y(rate)}H${edge(at + 1)}V${y(second[at]!)}H${edge(at)}Z`
        : [];
    });
  };
  const line = (name: string, path: readonly string[]) => {
    return `<path class="${name}" d="${path.join("")}"/>`;
  };
  return [
    ...(isReplay ? [line("denied", gaps(asked, "above", allowed))] : []),
    line("asked", steps(asked)),
    line("over", gaps(allowed, "above", ideal)),
    line("under", gaps(allowed, "below", ideal)),
    ...streams.map((rates, index) => line(classOfStream(index), steps(rates))),
    line("ideal", steps(ideal)),
    line("allowed", steps(allowed)),
  ];
}

/** Writes the highest requested rate as text if it does not fit into the chart; otherwise returns "". */
function drawBeyond(
  { asked, beginMs }: ChartLines,
  highest: number,
  { right, top, x }: Plot,
): string {
  const first = asked.findIndex((rate) => rate > highest);
  if (first < 0) return "";
  const words = `↑ requested: up to ${formatRate(Math.max(...asked))}/s`;
  const from = x(beginMs(first));
  const place =
    from > (LEFT + right) / 2 ? `x="${from - 10}" text-anchor="end"` : `x="${from + 10}"`;
  return `<text class="beyond" ${place} y="${top + 14}">${words}</text>`;
}

/** Draws an invisible area over each interval, with its rates as a tooltip. */
function drawFigures(
  { asked, allowed, ideal, beginMs }: ChartLines,
  { top, x }: Plot,
  report: Report,
): string[] {
  return allowed.map((rate, at) => {
    const from = x(beginMs(at));
    const place = `x="${from}" y="${top}" width="${round(x(beginMs(at + 1)) - from)}"`;
    const figures = [
      `requested ${formatRate(asked[at]!)}/s`,
      `ideal ${formatRate(ideal[at]!)}/s`,
      `allowed ${formatRate(rate)}/s`,
    ];
    const time = report.isReplay ? formatTime(report, beginMs(at)) : `${beginMs(at) / 1_000} s`;
    const told = `${time}: ${figures.join(", ")}`;
    return `<rect class="hover" ${place} height="${PLOT_HEIGHT}"><title>${told}</title></rect>`;
  });
}

function drawLevel(rate: number, y: number, right: number): string {
  const line = `<path class="grid" d="M${LEFT} ${y}H${right}"/>`;
  return `${line}<text x="${LEFT - 8}" y="${y + 4}" text-anchor="end">${formatRate(rate)}</text>`;
}

/** Steps of a clock, in seconds. */
const CLOCK_STEPS = [1, 5, 15, 30, 60, 300, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200];

/** Returns up to `count` round times with their labels. In a replay, midnight has the date. */
function createTimeTicks(report: Report, count: number): [ms: number, label: string][] {
  const { durationMs, isReplay } = report;
  if (!isReplay)
    return createTicks(durationMs / 1_000, count).map((seconds) => [
      1_000 * seconds,
      `${seconds} s`,
    ]);
  const minMs = durationMs / count;
  const stepMs =
    CLOCK_STEPS.map((seconds) => 1_000 * seconds).find((ms) => ms >= minMs) ??
    DAY_MS * Math.ceil(minMs / DAY_MS);
  const ticks: [number, string][] = [];
  for (
    let ms = (stepMs - (localMs(report, 0) % stepMs)) % stepMs;
    ms < durationMs - minMs / 4;
    ms += stepMs
  ) {
    const [date, time] = formatTime(report, ms).split(/ (?=\d\d:)/) as [string, string];
    ticks.push([ms, time === "00:00:00" ? date : time.slice(0, stepMs < 60_000 ? 8 : 5)]);
  }
  return ticks;
}

/** Returns about `count` round numbers, from 0 up to `max` at the highest. */
export function createTicks(max: number, count: number): number[] {
  const rough = max / count;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((size) => size >= rough)!;
  const ticks: number[] = [];
  for (let index = 0; index * step <= max * 1.000001; index += 1) {
    ticks.push(Number((index * step).toPrecision(12)));
  }
  return ticks;
}

function formatRate(rate: number): string {
  return Number(rate.toPrecision(rate >= 1_000 ? 4 : 3)).toLocaleString("en-US");
}
