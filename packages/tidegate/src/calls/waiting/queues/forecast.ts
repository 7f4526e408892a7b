// Forecasts when the jobs of a wait queue can start, so that a job whose turn lies beyond its `maxWait` gives up at
// once. The forecast is a lower bound, provided that the jobs ahead run and spend their cost.
//
// For example, a window allows 10 jobs a minute, and the first job of the queue can start in 20 s. Then jobs 1 to 10
// start in 20 s at best, jobs 11 to 20 in 80 s, and so on. See docs/design/calls.md.

import type { Step } from "../../reservations/waiters/denying-step.ts";

export class Forecast {
  readonly #firstDueUs: number;
  readonly #firstCost: number;
  readonly #step: Step;
  /**
   * The total cost of the jobs so far, for each combination of keys. Only jobs with the same keys are sure to go
   * first: a job with other keys may wait for those, and be overtaken.
   */
  readonly #unitsAhead = new Map<string, number>();

  /** @param first when the first job of the queue can start, and its cost. */
  constructor(first: { dueUs: number; cost: number }, step: Step) {
    this.#firstDueUs = first.dueUs;
    this.#firstCost = first.cost;
    this.#step = step;
  }

  /** Adds the next job of the queue, and returns its earliest start. Its queue names stand for its keys. */
  add(job: { queueNames: readonly string[]; untilUs: number }, cost: number): number {
    // If the rate is unknown, we assume that the limit delays nobody beyond the first job.
    const { stepUnits = 1, stepUs = 0 } = this.#step;
    const keys = job.queueNames.join("\n");
    const unitsAhead = this.#unitsAhead.get(keys) ?? 0;

    // The first job is due once a bucket has collected its cost. A cheaper job needs that much less time.
    const savedUnits = Math.max(this.#firstCost - cost, 0);
    const unitsToWaitFor = Math.max(unitsAhead - savedUnits, 0);
    const turnUs = this.#firstDueUs + stepUs * Math.floor(unitsToWaitFor / stepUnits);

    // A job that cannot wait so long gives up, and delays nobody.
    if (turnUs <= job.untilUs) this.#unitsAhead.set(keys, unitsAhead + cost);
    return turnUs;
  }
}
