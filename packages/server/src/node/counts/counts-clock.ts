// The clock of a store whose counts are saved. A running store keeps its counts if the wall clock is set back, and when
// that is corrected, because it sees the step in `steppedUs`. This clock extends that rule over restarts. If the wall
// clock has stepped while the service was down, the counts are loaded at the time of their last save, and then this
// clock steps to the present.

import type { Clock } from "tidegate";
import { createSystemClock, withSteady } from "tidegate/internal/service";
import { toIso } from "tidegate-control/base";

export interface SaveTimes {
  readonly savedMs: number;
  /** The latest time of any save. It is after `savedMs` if the wall clock was set back. */
  readonly latestMs: number;
}

interface Downtime {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A clock that is behind by at most this much counts as right. */
const MAX_SKEW_MS = 5_000;

export class CountsClock {
  readonly #wall: ReturnType<typeof withSteady>;
  /** The latest time of any save, in this run or an earlier one. */
  #latestMs = 0;
  /** The offset from the wall clock. It is 0 except between beginLoad() and endLoad(). */
  #shiftUs = 0;
  /** The sum of the steps that happened while the service was down. */
  #steppedUs = 0;
  /** The times that beginLoad() has found. */
  #start: { readonly nowMs: number; readonly latestMs: number } | undefined;

  constructor(clock: Clock = createSystemClock()) {
    this.#wall = withSteady(clock);
  }

  now(): number {
    return this.#wall.now() + this.#shiftUs;
  }

  steady(): number {
    return this.#wall.steady();
  }

  get steppedUs(): number {
    return this.#wall.steppedUs + this.#steppedUs;
  }

  /** Defined from a start with a clock that is behind, until the clock is corrected. */
  get problem(): string | undefined {
    const isStillBehind = isBehind(this.#wallMs(), this.#latestMs);
    if (!isStillBehind || this.#start === undefined) return undefined;

    const { nowMs, latestMs } = this.#start;
    if (!isBehind(nowMs, latestMs)) return undefined;
    return (
      `the clock showed ${toIso(nowMs)} at the start, but counts were already saved at ${toIso(latestMs)}; the ` +
      "counts are kept, but windows, blocks and overrides expire by this clock; if it is wrong, correct it"
    );
  }

  /** Call it before the first row is loaded. Returns the time for which the service seems to have been down. */
  beginLoad(times: SaveTimes): Downtime {
    const nowMs = this.#wallMs();
    const { loadMs, stoppedMs } = interpretRestart(times, nowMs);

    this.#start = { nowMs, latestMs: times.latestMs };
    this.#latestMs = times.latestMs;
    this.#shiftUs = toUs(loadMs - nowMs);

    // The last run had seen the clock step back. The new store must know that too, to recognise a correction.
    if (isBehind(loadMs, times.latestMs)) this.#steppedUs = toUs(loadMs - times.latestMs);
    return { fromMs: stoppedMs, toMs: nowMs };
  }

  /** Steps to the present. */
  endLoad(): void {
    this.#steppedUs -= this.#shiftUs;
    this.#shiftUs = 0;
  }

  /** Records a save, and returns the times to store with it. */
  stamp(): SaveTimes {
    const savedMs = this.#wallMs();
    this.#latestMs = Math.max(this.#latestMs, savedMs);
    return { savedMs, latestMs: this.#latestMs };
  }

  #wallMs(): number {
    return Math.floor(this.#wall.now() / 1_000);
  }
}

/** Returns the time at which to load the counts, and the time at which the last run has ended. */
function interpretRestart(
  { savedMs, latestMs }: SaveTimes,
  nowMs: number,
): { loadMs: number; stoppedMs: number } {
  // The clock was set back while the service was down: it saved at 12:00, and now it is 9:00.
  if (isBehind(nowMs, savedMs)) return { loadMs: savedMs, stoppedMs: savedMs };

  // The clock was set back in the last run, and corrected since: it saved at 12:00, then at 9:00, and now it is 12:05.
  const wasCorrected = isBehind(savedMs, latestMs) && !isBehind(nowMs, latestMs);
  if (wasCorrected) return { loadMs: savedMs, stoppedMs: latestMs };

  // The clock has simply run on.
  return { loadMs: nowMs, stoppedMs: savedMs };
}

function isBehind(ms: number, referenceMs: number): boolean {
  return ms < referenceMs - MAX_SKEW_MS;
}

function toUs(ms: number): number {
  return 1_000 * ms;
}
