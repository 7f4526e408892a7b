// Sums the units of a run by interval, for its report.

import type { Timeline } from "../report.ts";
import type { CheckedScenario } from "../scenario/scenario.ts";
import type { SimulatedRequest } from "../world/traffic.ts";

const MAX_INTERVALS = 240;
/** The shortest length that gives at most `MAX_INTERVALS` intervals is used. Longer ones are whole hours. */
const INTERVALS_MS = [100, 200, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 60_000, 300_000, 600_000];
const HOUR_MS = 3_600_000;

export class TimelineRecorder implements Timeline {
  readonly intervalMs: number;
  readonly units: number[];
  readonly allowedUnits: number[];
  readonly idealUnits: number[];
  readonly streams: number[][];

  constructor(scenario: CheckedScenario) {
    this.intervalMs = chooseIntervalMs(scenario);
    const intervals = Math.ceil(scenario.durationUs / 1_000 / this.intervalMs);
    const zeros = () => new Array<number>(intervals).fill(0);
    this.units = zeros();
    this.allowedUnits = zeros();
    this.idealUnits = zeros();
    this.streams = scenario.traffic.map(zeros);
  }

  addRequested({ atUs, units }: SimulatedRequest): void {
    this.#add(this.units, atUs, units);
  }

  addAllowedByIdeal({ atUs, units }: SimulatedRequest): void {
    this.#add(this.idealUnits, atUs, units);
  }

  /** @param answeredUs time since the start of the traffic. */
  addAllowed({ stream, units }: SimulatedRequest, answeredUs: number): void {
    this.#add(this.allowedUnits, answeredUs, units);
    this.#add(this.streams[stream]!, answeredUs, units);
  }

  /** Returns the sums as plain data. */
  report(): Timeline {
    const { intervalMs, units, allowedUnits, idealUnits, streams } = this;
    return { intervalMs, units, allowedUnits, idealUnits, streams };
  }

  /** Events after the end of the traffic count for the last interval. */
  #add(sums: number[], atUs: number, amount: number): void {
    const interval = Math.floor(atUs / 1_000 / this.intervalMs);
    sums[Math.min(interval, sums.length - 1)]! += amount;
  }
}

function chooseIntervalMs({ durationUs }: CheckedScenario): number {
  const durationMs = durationUs / 1_000;
  const fitting = INTERVALS_MS.find((ms) => durationMs / ms <= MAX_INTERVALS);
  return fitting ?? HOUR_MS * Math.ceil(durationMs / HOUR_MS / MAX_INTERVALS);
}
