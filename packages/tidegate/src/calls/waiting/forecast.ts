// Finds the jobs of a wait queue whose turn lies beyond their `maxWait`. The forecast is a lower bound, provided that
// the jobs ahead run and spend their cost. See docs/design/waiting.md.

import { type Decision, isCounted } from "../../decisions/decision.ts";
import type { CallPart } from "../../ports/store.ts";

/** Once the first job has started, its limit lets at most `stepUnits` more units pass every `stepUs`. */
export interface Step {
  readonly stepUnits?: number | undefined;
  readonly stepUs?: number | undefined;
}

/** Returns the step of the limit that has denied one of these parts, if its units return at a known rate. */
export function findDenyingStep(parts: readonly CallPart[], denial: Decision): Step | undefined {
  // A cost in a named unit is usually an estimate, and much of it comes back.
  const part = parts.find(({ policy }) => policy.unit === undefined);
  const limit = part?.policy.limits[part.policy.limitNames.indexOf(denial.limitName)];
  if (!part || !limit || denial.onlyHeld || !isCounted(denial)) return undefined;
  // The limit has room, and the job only yields to another process.
  if (limit.algorithm !== "leaky-bucket" && denial.remaining >= part.cost) return undefined;
  switch (limit.algorithm) {
    case "concurrency":
      return undefined;
    case "token-bucket":
    case "leaky-bucket":
      return { stepUnits: 1, stepUs: limit.wholeUs };
    default:
      return { stepUnits: limit.limit, stepUs: limit.windowUs };
  }
}

export class Forecast {
  readonly #firstUs: number;
  readonly #firstCost: number;
  readonly #step: Step;
  /** The units ahead, by the keys of a job. A job with other keys may wait for those, and let this one pass. */
  readonly #units = new Map<string, number>();

  /** @param first when the first job of the queue can start, and its cost. */
  constructor(first: { dueUs: number; cost: number }, step: Step) {
    this.#firstUs = first.dueUs;
    this.#firstCost = first.cost;
    this.#step = step;
  }

  /** Returns the earliest start of the next job of the queue, and counts the job if it can wait until then. */
  add({ names, untilUs }: { names: readonly string[]; untilUs: number }, cost: number): number {
    const { stepUnits = 1, stepUs = 0 } = this.#step;
    const keys = names.join("\n");
    const ahead = this.#units.get(keys) ?? 0;
    // Under a token bucket, a job waits for its own cost, and the first one has already done so.
    const units = Math.max(ahead - Math.max(this.#firstCost - cost, 0), 0);
    const turnUs = this.#firstUs + stepUs * Math.floor(units / stepUnits);
    if (turnUs <= untilUs) this.#units.set(keys, ahead + cost);
    return turnUs;
  }
}
