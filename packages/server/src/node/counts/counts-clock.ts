// The clock of saved counts. A running store keeps its counts if the wall clock is set back, and when that is undone.
// This clock extends the rule over restarts: the counts are loaded at the time of their last save, and then the clock
// steps to the present.

import type { Clock } from "tidegate";
import { createSystemClock, withSteady } from "tidegate/internal/service";
import { toIso } from "tidegate-control/base";

export interface SaveTimes {
  readonly savedMs: number;
  /** The latest time of any save. It is after `savedMs` if the wall clock was set back. */
  readonly latestMs: number;
}

/** A clock that is behind by no more counts as right. */
const MAX_SKEW_MS = 5_000;
/** A longer stop may be a date that is too late. */
const LONG_STOP_MS = 86_400_000;

export class CountsClock {
  readonly #wall: ReturnType<typeof withSteady>;
  #latestMs = 0;
  /** This clock less the wall clock. It is 0 except during the load. */
  #shiftUs = 0;
  #steppedUs = 0;
  #problem: string | undefined;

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
    return this.#isBehind(this.#wallMs()) ? this.#problem : undefined;
  }

  /** Call it before the first row is loaded. Returns a description of the stop if it was long. */
  beginLoad({ savedMs, latestMs }: SaveTimes): string | undefined {
    const nowMs = this.#wallMs();
    this.#latestMs = latestMs;
    const isCorrected = this.#isBehind(savedMs) && !this.#isBehind(nowMs);
    const loadMs = isCorrected || nowMs < savedMs - MAX_SKEW_MS ? savedMs : nowMs;
    this.#shiftUs = 1_000 * (loadMs - nowMs);
    if (this.#isBehind(loadMs)) this.#steppedUs = 1_000 * (loadMs - latestMs);
    if (this.#isBehind(nowMs))
      this.#problem =
        `the clock showed ${toIso(nowMs)} at the start, but counts were already saved at ${toIso(latestMs)}; the ` +
        "counts are kept, but windows, blocks and overrides expire by this clock; if it is wrong, correct it";
    const stopMs = isCorrected ? latestMs : savedMs;
    if (nowMs - stopMs <= LONG_STOP_MS) return undefined;
    return `the counts were saved at ${toIso(stopMs)}, and the clock shows ${toIso(nowMs)}`;
  }

  endLoad(): void {
    this.#steppedUs -= this.#shiftUs;
    this.#shiftUs = 0;
  }

  /** Returns the times for a save. */
  stamp(): SaveTimes {
    const savedMs = this.#wallMs();
    this.#latestMs = Math.max(this.#latestMs, savedMs);
    return { savedMs, latestMs: this.#latestMs };
  }

  #isBehind(ms: number): boolean {
    return ms < this.#latestMs - MAX_SKEW_MS;
  }

  #wallMs(): number {
    return Math.floor(this.#wall.now() / 1_000);
  }
}
