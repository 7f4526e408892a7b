// Finds the rate of the limit that has denied a job of schedule(). Its wait queue forecasts from it when the jobs
// behind it can start (forecast.ts). The service sends these numbers to its clients.

import { type Decision, isCounted } from "../../../decisions/decision.ts";
import type { CallPart } from "../../../ports/store.ts";

/** The rate of a limit: it lets at most `stepUnits` units pass every `stepUs`. Both are absent if that is unknown. */
export interface Step {
  readonly stepUnits?: number | undefined;
  readonly stepUs?: number | undefined;
}

/**
 * Returns the rate of the limit that has denied a request, if its units return at a known rate.
 * @param parts the request's counters, one for each unit.
 */
export function findDenyingStep(parts: readonly CallPart[], denial: Decision): Step | undefined {
  // Units that reservations hold may return at any time. And a denial during an outage says nothing about the limit.
  if (denial.onlyHeld || !isCounted(denial)) return undefined;

  // Only limits without a unit qualify. A cost in tokens, for example, is usually an estimate, and much of it returns.
  const part = parts.find(({ policy }) => policy.unit === undefined);
  const limit = part?.policy.limits[part.policy.limitNames.indexOf(denial.limitName)];
  if (part === undefined || limit === undefined) return undefined;

  // If the limit has room, the job only yields to another process. A leaky bucket denies a waiter even with room.
  const onlyYields = limit.algorithm !== "leaky-bucket" && denial.remaining >= part.cost;
  if (onlyYields) return undefined;

  switch (limit.algorithm) {
    case "concurrency":
      return undefined;
    case "token-bucket":
    case "leaky-bucket":
      // `wholeUs` is the time in which one unit returns, rounded down.
      return { stepUnits: 1, stepUs: limit.wholeUs };
    default:
      return { stepUnits: limit.limit, stepUs: limit.windowUs };
  }
}
