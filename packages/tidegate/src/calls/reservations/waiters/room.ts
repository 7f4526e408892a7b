// Measures how many more jobs the limits have room for, after they have allowed one job of schedule(). Its wait queue
// then lets that many ask the store at once (send-window.ts). The service sends these numbers to its clients.

import { isCounted } from "../../../decisions/decision.ts";
import type { Cost } from "../../../limiter.ts";
import type { CallPart } from "../../../ports/store.ts";

/** The most jobs of a queue that ask at once. With a store that is 20 ms away, that is 12,800 jobs a second. */
export const MAX_ROOM = 256;

/** The room that the limits of one request have left, right after they have allowed it. */
export interface Room {
  /** How many more requests with the same cost fit, up to MAX_ROOM. */
  readonly jobs: number;
  /** The microseconds that a leaky bucket keeps between two of them; 0 under other limits. */
  readonly gapUs: number;
}

/** @param parts the counters of an allowed request, one for each unit, with their decisions. */
export function measureRoom(parts: readonly CallPart[]): Room {
  let jobs = MAX_ROOM;
  let gapUs = 0;

  for (const { policy, cost, decision } of parts) {
    // The store has not answered, so the room is unknown.
    if (decision === undefined || !isCounted(decision)) return { jobs: 0, gapUs: 0 };
    if (policy.shadow || cost === 0) continue;

    // An exceeded soft limit shows 0 left, although it denies nobody. The room of any other limit is then unknown.
    if (!decision.soft) jobs = Math.min(jobs, Math.floor(decision.remaining / cost));
    for (const limit of policy.limits) {
      if (limit.algorithm === "leaky-bucket") gapUs = Math.max(gapUs, cost * limit.wholeUs);
    }
  }
  return { jobs, gapUs };
}

/**
 * Returns how many requests of the cost `measured` a request of `cost` counts as. For example, 3,000 tokens count as 30
 * requests of 100. A smaller request counts as a whole one, because another limit may count requests.
 */
export function relativeCost(cost: Cost = 1, measured: Cost = 1): number {
  if (typeof cost === "number" && typeof measured === "number") {
    return cost > measured ? cost / measured : 1;
  }

  // At least one cost is by unit, and the unit that grows most decides. One that `measured` lacks gives Infinity.
  let largest = 1;
  for (const unit of [...unitsIn(cost), ...unitsIn(measured)]) {
    largest = Math.max(largest, relativeCost(amountIn(cost, unit), amountIn(measured, unit)));
  }
  return largest;
}

function unitsIn(cost: Cost): string[] {
  return typeof cost === "number" ? [] : Object.keys(cost);
}

/** A plain number counts in every unit. */
function amountIn(cost: Cost, unit: string): number {
  return Number(typeof cost === "number" ? cost : (cost[unit] ?? 0));
}
