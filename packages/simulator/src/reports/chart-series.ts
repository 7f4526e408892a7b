// Turns the timeline of a run into rates, and draws them as SVG paths. page-style.ts has the classes.

import type { Plot } from "./fault-marks.ts";
import type { Report, Timeline } from "./report.ts";

const STREAM_COLOURS = 6;

/** One interval of the timeline. Its rates are in units per second. */
export interface ChartInterval {
  readonly fromMs: number;
  readonly untilMs: number;
  readonly requested: number;
  readonly allowed: number;
  readonly ideal: number;
  /** The allowed rate of each stream. */
  readonly streams: readonly number[];
}

type Series = "requested" | "allowed" | "ideal";

type RateOf = (interval: ChartInterval) => number;

export interface ScaledPlot extends Plot {
  /** Returns the y coordinate of a rate. */
  readonly y: (rate: number) => number;
}

export function listIntervals(timeline: Timeline, durationMs: number): ChartInterval[] {
  const { intervalMs, units, allowedUnits, idealUnits, streams } = timeline;
  return units.map((_, index) => {
    const fromMs = index * intervalMs;
    // The last interval may be shorter than the others.
    const lengthMs = Math.min(intervalMs, durationMs - fromMs);
    const rateOf = (sums: readonly number[]) => (sums[index]! * 1_000) / lengthMs;
    return {
      fromMs,
      untilMs: Math.min(fromMs + intervalMs, durationMs),
      requested: rateOf(units),
      allowed: rateOf(allowedUnits),
      ideal: rateOf(idealUnits),
      streams: streams.map(rateOf),
    };
  });
}

export function maxOf(intervals: readonly ChartInterval[], series: Series): number {
  return Math.max(...intervals.map((interval) => interval[series]));
}

/** Draws each series as steps, and shades the gaps between them. Later paths cover earlier ones. */
export function drawSeries(
  intervals: readonly ChartInterval[],
  plot: ScaledPlot,
  report: Report,
): string[] {
  const line = (style: string, rateOf: RateOf) =>
    drawPath(style, traceSteps(intervals, rateOf, plot));
  const shade = (style: string, a: Series, side: "above" | "below", b: Series) => {
    const gaps = intervals.filter((rates) =>
      side === "above" ? rates[a] > rates[b] : rates[a] < rates[b],
    );
    return drawPath(style, gaps.map((interval) => traceBox(interval, a, b, plot)).join(""));
  };

  const paths = report.isReplay ? [shade("denied", "requested", "above", "allowed")] : [];
  paths.push(
    line("asked", ({ requested }) => requested),
    shade("over", "allowed", "above", "ideal"),
    shade("under", "allowed", "below", "ideal"),
  );
  // A single stream would only repeat the allowed rate.
  const streamCount = intervals[0]?.streams.length ?? 0;
  if (streamCount > 1) {
    for (let index = 0; index < streamCount; index += 1) {
      paths.push(line(classOfStream(index), ({ streams }) => streams[index]!));
    }
  }
  return [...paths, line("ideal", ({ ideal }) => ideal), line("allowed", ({ allowed }) => allowed)];
}

export function drawPath(style: string, commands: string): string {
  return `<path class="${style}" d="${commands}"/>`;
}

/** Returns the commands of a path that is level within each interval. */
function traceSteps(
  intervals: readonly ChartInterval[],
  rateOf: RateOf,
  { x, y }: ScaledPlot,
): string {
  const steps = intervals.map((interval, index) => {
    const command = index === 0 ? "M" : "L";
    return `${command}${x(interval.fromMs)} ${y(rateOf(interval))}H${x(interval.untilMs)}`;
  });
  return steps.join("");
}

/** Returns the commands of a path around the gap between two series in one interval. */
function traceBox(interval: ChartInterval, a: Series, b: Series, { x, y }: ScaledPlot): string {
  const left = x(interval.fromMs);
  const right = x(interval.untilMs);
  return `M${left} ${y(interval[a])}H${right}V${y(interval[b])}H${left}Z`;
}

export function classOfStream(index: number): string {
  return `stream s${index % STREAM_COLOURS}`;
}
