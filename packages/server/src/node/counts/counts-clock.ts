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

/** A clock that is behind by at most this much counts as right. */
const MAX_SKEW_MS = 5_000;
/** If the service seems to have been down for longer, the clock may be ahead. */
const LONG_STOP_MS = 86_400_000;

export class CountsClock {
  readonly #wall: ReturnType<typeof withSteady>;
  #latestMs = 0;
  /** The offset from the wall clock. It is 0 except between beginLoad() and endLoad(). */
  #shiftUs = 0;
  /** The sum of the steps that happened while the service was down. */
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

  /** Call it before the first row is loaded. Returns a description of the stop if it was suspiciously long. */
  beginLoad({ savedMs, latestMs }: SaveTimes): string | undefined {
    const nowMs = this.#wallMs();
    this.#latestMs = latestMs;

    const wasSetBack = nowMs < savedMs - MAX_SKEW_MS;
    const wasCorrected = this.#isBehind(savedMs) && !this.#isBehind(nowMs);
    const loadMs = wasSetBack || wasCorrected ? savedMs : nowMs;
    this.#shiftUs = 1_000 * (loadMs - nowMs);

    // The last run had seen the clock step back. The new store must know that too, to recognise a correction.
    if (this.#isBehind(loadMs)) this.#steppedUs = 1_000 * (loadMs - latestMs);

    if (this.#isBehind(nowMs)) {
      this.#problem =
        `the clock showed ${toIso(nowMs)} at the start, but counts were already saved at ${toIso(latestMs)}; the ` +
        "counts are kept, but windows, blocks and overrides expire by this clock; if it is wrong, correct it";
    }

    const stoppedMs = wasCorrected ? latestMs : savedMs;
    if (nowMs - stoppedMs <= LONG_STOP_MS) return undefined;
    return `the counts were saved at ${toIso(stoppedMs)}, and the clock shows ${toIso(nowMs)}`;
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

  /** Whether a time is clearly before the latest save. */
  #isBehind(ms: number): boolean {
    return ms < this.#latestMs - MAX_SKEW_MS;
  }

  #wallMs(): number {
    return Math.floor(this.#wall.now() / 1_000);
  }
}
