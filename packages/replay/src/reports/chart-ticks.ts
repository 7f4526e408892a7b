// Chooses round values for the labels on the axes of a chart.

import { DAY_MS, formatTime, localMs } from "./log-times.ts";
import type { Report } from "./report.ts";

/** Round steps on a clock, from a second to twelve hours. */
const CLOCK_STEPS_S = [1, 5, 15, 30, 60, 300, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200];
/** Keeps a floating-point error from dropping the last tick. */
const TOLERANCE = 1.000001;

interface TimeTick {
  /** Time since the start of the traffic. */
  readonly ms: number;
  readonly label: string;
}

/** Returns about `count` round numbers, from 0 up to `max` at the highest. */
export function createTicks(max: number, count: number): number[] {
  const minStep = max / count;
  const power = 10 ** Math.floor(Math.log10(minStep));
  const step =
    [1, 2, 5].map((factor) => factor * power).find((size) => size >= minStep) ?? 10 * power;

  const ticks: number[] = [];
  for (let index = 0; index * step <= max * TOLERANCE; index += 1) {
    // Without rounding, 3 × 0.1 would be printed as 0.30000000000000004.
    ticks.push(Number((index * step).toPrecision(12)));
  }
  return ticks;
}

/** Returns up to `count` round times on the clock of the log. */
export function createTimeTicks(report: Report, count: number): TimeTick[] {
  const { durationMs } = report;
  const minStepMs = durationMs / count;
  const stepMs =
    CLOCK_STEPS_S.map((seconds) => 1_000 * seconds).find((ms) => ms >= minStepMs) ??
    DAY_MS * Math.ceil(minStepMs / DAY_MS);
  const firstMs = (stepMs - (localMs(report, 0) % stepMs)) % stepMs;
  // A label at the very end would stick out of the chart.
  const endMs = durationMs - minStepMs / 4;

  const ticks: TimeTick[] = [];
  for (let ms = firstMs; ms < endMs; ms += stepMs) {
    ticks.push({ ms, label: shortenTime(formatTime(report, ms), stepMs) });
  }
  return ticks;
}

/** Of "2026-01-31 12:00:00", keeps the date at midnight and otherwise the time, with seconds only for short steps. */
function shortenTime(dateAndTime: string, stepMs: number): string {
  const space = dateAndTime.lastIndexOf(" ");
  const time = dateAndTime.slice(space + 1);
  if (time === "00:00:00") return dateAndTime.slice(0, space);
  return stepMs < 60_000 ? time : time.slice(0, "12:00".length);
}
