// Tells the caller of a simulation now and then which share of its duration has passed.

import type { VirtualTime } from "../world/virtual-time.ts";
import type { RunSetup } from "./run-setup.ts";

const STEPS_PER_REPORT = 1_000;

export class ProgressReporter {
  readonly #setup: RunSetup;
  readonly #time: VirtualTime;
  #steps = 0;

  constructor(setup: RunSetup, time: VirtualTime) {
    this.#setup = setup;
    this.#time = time;
  }

  /** A step is a request, or an event of the virtual time. */
  countStep(): void {
    if (this.#steps % STEPS_PER_REPORT === 0) {
      const { progress, startUs, scenario } = this.#setup;
      const elapsedUs = Math.max(this.#time.nowUs - startUs, 0);
      progress?.(Math.min(elapsedUs / scenario.durationUs, 1));
    }
    this.#steps += 1;
  }
}
