// The clock of a store whose counts are saved. It is the wall clock, plus an offset that lets the store see a step of
// the wall clock that happened while the service was down. restart-plan.ts computes the offset from the times that
// this clock has stamped on the last save.

import type { Clock } from "tidegate";
import { createSystemClock, withSteady } from "tidegate/internal/service";
import {
  type ClockOffset,
  isBehind,
  planRestart,
  type RestartPlan,
  type SaveTimes,
} from "./restart-plan.ts";

const NO_OFFSET: ClockOffset = { timeUs: 0, stepsUs: 0 };

export class CountsClock {
  readonly #wall: ReturnType<typeof withSteady>;
  /** Undefined if the service has started without saved counts. */
  #restart: RestartPlan | undefined;
  #offset = NO_OFFSET;
  /** The highest time of any save, in this run or an earlier one. */
  #latestSaveMs = 0;

  constructor(clock: Clock = createSystemClock()) {
    this.#wall = withSteady(clock);
  }

  /** The time in microseconds. */
  now(): number {
    return this.#wall.now() + this.#offset.timeUs;
  }

  /** Like now(), but it does not step if somebody sets the clock. */
  steady(): number {
    return this.#wall.steady();
  }

  /** The sum of all steps of now(). When it changes, the store moves its counts along with the clock. */
  get steppedUs(): number {
    return this.#wall.steppedUs + this.#offset.stepsUs;
  }

  /** The warning about a clock that was behind at the start, for as long as it is still behind. */
  get problem(): string | undefined {
    const isStillBehind = isBehind(this.#wallMs(), this.#latestSaveMs);
    return isStillBehind ? this.#restart?.warning : undefined;
  }

  /** Shows the time at which the counts of the last save are to be loaded, until endLoad(). */
  beginLoad(lastSave: SaveTimes): RestartPlan {
    this.#restart = planRestart(lastSave, this.#wallMs());
    this.#offset = this.#restart.whileLoading;
    this.#latestSaveMs = lastSave.latestMs;
    return this.#restart;
  }

  /** Steps to the present. Without beginLoad(), the clock is there already. */
  endLoad(): void {
    this.#offset = this.#restart?.afterLoading ?? NO_OFFSET;
  }

  /** Records a save, and returns the times to store with it. */
  stamp(): SaveTimes {
    const savedMs = this.#wallMs();
    this.#latestSaveMs = Math.max(this.#latestSaveMs, savedMs);
    return { savedMs, latestMs: this.#latestSaveMs };
  }

  #wallMs(): number {
    return Math.floor(this.#wall.now() / 1_000);
  }
}
