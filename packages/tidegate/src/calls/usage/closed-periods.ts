// Reads the closed periods of a key. A store returns them under any limits, but each unit has its own counter.

import { buildClosedPeriods, type ClosedPeriod } from "../../decisions/closed-period.ts";
import type { KeyRequest, Limiter } from "../../limiter.ts";
import { type Awaitable, andThen } from "../../ports/awaitable.ts";
import { contextOf } from "../call-context.ts";
import { createParts } from "../requests/parts.ts";
import { hasCalendarWindow } from "../requests/resolve-request.ts";
import { type CounterReading, type KeyReading, readCounters } from "./read-key.ts";

/** Returns the periods in a reading, and those in other units, in which a former plan may have counted. */
export function collectClosedPeriods({ list, counters }: KeyReading): Awaitable<ClosedPeriod[]> {
  const { firstRequest } = list;
  const otherUnits = list.listOtherUnits(firstRequest);
  if (otherUnits.length === 0 || !hasCalendarWindow(firstRequest)) return periodsOf(counters);
  return andThen(readCounters(otherUnits), (others) => periodsOf([...counters, ...others]));
}

/**
 * Reads only the closed periods of a key, for the service's export. Unlike `usage`, it needs no search for its plan.
 * @throws TidegateError as `usage`.
 */
export async function readClosedPeriods(
  limiter: Limiter,
  request: KeyRequest,
): Promise<ClosedPeriod[]> {
  const context = contextOf(limiter);
  const list = createParts(context, request, { withFixed: true });
  list.addOtherUnits(list.firstRequest);
  return periodsOf(await context.calls.track(readCounters(list.parts)));
}

function periodsOf(counters: readonly CounterReading[]): ClosedPeriod[] {
  return counters
    .filter(({ closedPeriods }) => closedPeriods.length > 0)
    .flatMap(({ policy, closedPeriods, at }) => buildClosedPeriods(policy, closedPeriods, at))
    .sort((a, b) => Date.parse(a.periodEnd) - Date.parse(b.periodEnd));
}
