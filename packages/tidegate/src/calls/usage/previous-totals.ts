// The totals of a key's previous periods, from which a service bills. `usage` has only those of the present limits.
// But a key that has moved from a monthly to a yearly plan has last month's total in the count of its former limit.
//
// A total above 0 is always right. A total of 0 may also mean that it was not kept, and a former count can reveal that.

import {
  advanceCalendarWindow,
  type CalendarWindowLimit,
} from "../../algorithms/calendar-window/arithmetic.ts";
import { type CalendarPeriod, PREVIOUS_START } from "../../algorithms/calendar-window/calendar.ts";
import { parseCalendarRule } from "../../algorithms/calendar-window/definition.ts";
import { previousTotalOf } from "../../algorithms/calendar-window/window-state.ts";
import { derivedName } from "../../algorithms/limit-id.ts";
import { createState, formatInstant } from "../../algorithms/state/state.ts";
import { startOfCount } from "../../algorithms/window-count.ts";
import { omitUndefined } from "../../decisions/optional-fields.ts";
import type { KeyRequest, KeyUsage, Limiter } from "../../limiter.ts";
import { inOrderOf } from "../../policy/limit-set.ts";
import { contextOf } from "../call-context.ts";
import { createParts } from "../requests/parts.ts";
import { type CounterReading, readCounters, readKey } from "./read-key.ts";
import { toKeyUsage } from "./usage.ts";

/** The period before the present one of a calendar window. */
export interface PreviousTotal {
  readonly name: string;
  readonly unit?: string;
  readonly per: CalendarPeriod;
  /** Absent if the key's count shows that the total was not kept. */
  readonly used?: number;
  readonly periodStart: string;
  readonly periodEnd: string;
}

/**
 * Like `usage` for one key, for the service. It adds the previous totals of the key's present and former limits, also
 * if the key is unlimited.
 * @throws TidegateError as `usage`.
 */
export async function readUsageWithPrevious(
  limiter: Limiter,
  request: KeyRequest,
): Promise<{ usage: KeyUsage; previous: PreviousTotal[] }> {
  const context = contextOf(limiter);
  const requested = createParts(context, request, { withFixed: true });
  const reading = await context.calls.track(readKey(requested));
  const usage = toKeyUsage(reading);

  // A former plan may have counted in another unit.
  const { list, counters } = reading;
  const others = await context.calls.track(readCounters(list.listOtherUnits(list.firstRequest)));

  const present = inOrderOf(list.firstRequest.target.limits, counters.flatMap(listTotals));
  const former = [
    ...[...counters, ...others].flatMap((counter) => listFormerTotals(usage.policy, counter)),
    ...others.flatMap(listTotals).filter(({ used }) => used),
  ];
  return { usage, previous: combine(present, former) };
}

function listTotals({ policy, limits }: CounterReading): PreviousTotal[] {
  return limits.flatMap(({ name, unit, previous, periodStart }, index) => {
    const limit = policy.limits[index];
    if (limit?.algorithm !== "calendar-window" || previous === undefined) return [];
    const period = findPeriodBefore(limit, 1_000 * Date.parse(periodStart!));
    return omitUndefined<PreviousTotal>({ name, unit, used: previous, ...period });
  });
}

/** A former limit without `keepPrevious` has no `used`. */
function listFormerTotals(policyName: string, counter: CounterReading): PreviousTotal[] {
  const { policy, formerWindows = [] } = counter;
  const { unit } = policy;
  return formerWindows.map(({ id, rule, numbers, at }) => {
    const limit = parseCalendarRule(rule);
    const state = createState(Float64Array.from(numbers), at);
    advanceCalendarWindow(limit, state);

    return omitUndefined<PreviousTotal>({
      name: id.includes("/") ? derivedName(policyName, `${unit ?? ""}${id}`, 2) : id,
      unit,
      used: limit.keepsPrevious ? previousTotalOf(state) : undefined,
      ...findPeriodBefore(limit, startOfCount(state)),
    });
  });
}

function findPeriodBefore({ calendar, period }: CalendarWindowLimit, startUs: number) {
  const previousStartUs = calendar.boundariesAround(startUs)[PREVIOUS_START]!;
  return {
    per: period,
    periodStart: formatInstant(previousStartUs),
    periodEnd: formatInstant(startUs),
  };
}

/** Returns one total for each present limit, and one for each unit and period that only a former limit has. */
function combine(present: PreviousTotal[], former: PreviousTotal[]): PreviousTotal[] {
  const added: PreviousTotal[] = [];
  // A renamed limit leaves a copy of its count under the old name. The largest total is the latest copy.
  for (const total of former.toSorted((a, b) => (b.used ?? 0) - (a.used ?? 0))) {
    const isNew = ![...present, ...added].some((other) => isAlike(total, other));
    const isLatest = present.every(({ periodEnd }) => periodEnd < total.periodEnd);
    if (isNew && (total.used || (total.used === 0 && isLatest))) added.push(total);
  }

  const kept = present.flatMap((total) => {
    if (total.used !== 0) return total;

    // The key was under a former limit when this period ended, so this limit has not counted it.
    if (added.some(({ periodEnd }) => periodEnd >= total.periodEnd)) return [];

    const versions = former.filter((other) => isAlike(total, other));
    const isConfirmed = versions.length === 0 || versions.some(({ used }) => used === 0);
    const { used: _, ...withoutTotal } = total;
    return isConfirmed ? total : withoutTotal;
  });
  return [...kept, ...added];
}

function isAlike(a: PreviousTotal, b: PreviousTotal): boolean {
  return a.per === b.per && a.unit === b.unit;
}
