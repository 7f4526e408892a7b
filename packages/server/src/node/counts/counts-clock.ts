// The clock of a store whose counts are saved: the wall clock, plus an offset during the load.
//
// A "step" is a jump of the wall clock, as when somebody sets it. A store that sees a step moves its counts along, but
// it cannot see one while the service is down. So we replay it. Say the last save was at 12:00, and the clock now shows
// 9:00. From beginLoad() on, this clock shows 12:00. At endLoad(), it steps to 9:00.

import type { Clock } from "tidegate";
import { createSystemClock, withSteady } from "tidegate/internal/service";
import {
  type ClockOffset,
  isBehind,
  planRestart,
  type RestartPlan,
  type SaveTimes,
} from "./restart-plan.ts";

const NO_OFFSET: ClockOffset = { addedToNowUs: 0, addedToSteppedUs: 0 };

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
    return this.#wall.now() + this.#offset.addedToNowUs;
  }

  /** Like now(), but it does not step if somebody sets the clock. */
  steady(): number {
    return this.#wall.steady();
  }

  /** The sum of all steps of now(). When it changes, the store moves its counts along with the clock. */
  get steppedUs(): number {
    return this.#wall.steppedUs + this.#offset.addedToSteppedUs;
  }

  /** The warning about a clock that was behind at the start, for as long as it is still behind. */
  get problem(): string | undefined {
    const isStillBehind = isBehind(this.#wallMs(), this.#latestSaveMs);
    return isStillBehind ? this.#restart?.warning : undefined;
  }

  /** Sets the clock to the time at which the saved counts must be loaded. It keeps that offset until endLoad(). */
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
