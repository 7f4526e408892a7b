// The totals of a key's previous periods, from which a service bills. `usage` has only those of the present limits.
// But a key that has moved from a monthly to a yearly plan has last month's total in the count of its former limit.

import {
  advanceCalendarWindow,
  type CalendarWindowLimit,
} from "../../algorithms/calendar-window/arithmetic.ts";
import {
  type CalendarPeriod,
  DAYS_MAX,
  PREVIOUS_START,
  WINDOW_START,
} from "../../algorithms/calendar-window/calendar.ts";
import { parseCalendarRule } from "../../algorithms/calendar-window/definition.ts";
import { previousTotalOf } from "../../algorithms/calendar-window/window-state.ts";
import { derivedName } from "../../algorithms/limit-id.ts";
import { createState, formatInstant } from "../../algorithms/state/state.ts";
import { omitUndefined } from "../../decisions/optional-fields.ts";
import type { KeyRequest, KeyUsage, Limiter } from "../../limiter.ts";
import { DAY_US } from "../../platform/time-units.ts";
import { inOrderOf } from "../../policy/limit-set.ts";
import { contextOf } from "../call-context.ts";
import { createParts } from "../requests/parts.ts";
import { type CounterReading, readCounters, readKey } from "./read-key.ts";
import { toKeyUsage } from "./usage.ts";

const SHORTEST_MONTH_US = 28 * DAY_US;

/** The period before the present one of a calendar window. */
export interface PreviousTotal {
  readonly name: string;
  readonly unit?: string;
  readonly per: CalendarPeriod;
  /** Absent if the key has several counts of this period, and it is unclear which is right. */
  readonly used?: number;
  readonly periodStart: string;
  readonly periodEnd: string;
}

/**
 * Like `usage` for one key, for the service. It adds the previous totals of the key's present and former limits, also
 * if the key is unlimited. `inherited` names the limits that it has from its plan or policy.
 * @throws TidegateError as `usage`.
 */
export async function readUsageWithPrevious(
  limiter: Limiter,
  request: KeyRequest,
): Promise<{ usage: KeyUsage; previous: PreviousTotal[]; inherited: string[] }> {
  const context = contextOf(limiter);
  const requested = createParts(context, request, { withFixed: true });
  const reading = await context.calls.track(readKey(requested));
  const { list, counters } = reading;
  const { entry, target } = list.firstRequest;
  const set = target.limits.withoutGrants ?? target.limits;

  // A former plan may have counted in another unit. A reading of that unit may only repeat an old copy.
  const others = await context.calls.track(readCounters(list.listOtherUnits(list.firstRequest)));
  const all = [...counters, ...others];
  const copies = all.flatMap((counter) => listFormerTotals(entry.name, counter));
  const isRepeated = (total: PreviousTotal) =>
    copies.some((copy) => haveSameUnitAndPeriod(copy, total) && copy.used === total.used);
  const ofOtherUnits = others
    .flatMap(listTotals)
    .filter((total) => total.used && !isRepeated(total));

  const present = inOrderOf(set, counters.flatMap(listTotals));
  const former = [...ofOtherUnits, ...copies].filter((total) => isDue(total, present, all[0]!.at));

  const source = entry.plans.get(set.plan ?? "")?.assigned ?? entry.limits;
  const inherited = set.names.filter((_, index) => source.limits.includes(set.limits[index]!));
  return { usage: toKeyUsage(reading), previous: combine(present, former), inherited };
}

function listTotals({ policy, limits }: CounterReading): PreviousTotal[] {
  return limits.flatMap(({ name, unit, previous, periodStart }, index) => {
    const limit = policy.limits[index];
    if (limit?.algorithm !== "calendar-window" || previous === undefined) return [];
    const period = findPeriodBefore(limit, 1_000 * Date.parse(periodStart!));
    return omitUndefined<PreviousTotal>({ name, unit, used: previous, ...period });
  });
}

function listFormerTotals(policyName: string, counter: CounterReading): PreviousTotal[] {
  const { policy, formerWindows = [], at } = counter;
  const { unit } = policy;
  return formerWindows.map(({ id, rule, numbers }) => {
    const limit = parseCalendarRule(rule);
    const state = createState(Float64Array.from(numbers), at);
    advanceCalendarWindow(limit, state);

    const name = id.includes("/") ? derivedName(policyName, `${unit ?? ""}${id}`, 2) : id;
    const used = previousTotalOf(state);
    return omitUndefined<PreviousTotal>({ name, unit, used, ...findPeriodBefore(limit, at) });
  });
}

/** Last year's total is there all year, but belongs only on the bill for the month in which that year has ended. */
function isDue({ per, periodEnd }: PreviousTotal, present: PreviousTotal[], nowUs: number) {
  const [longest] = present.toSorted((a, b) => DAYS_MAX[b.per] - DAYS_MAX[a.per]);
  if (DAYS_MAX[per] <= DAYS_MAX[longest?.per ?? "month"]) return true;

  // Without a present period, the total stays for the shortest month, so that no two monthly bills have it.
  if (longest === undefined) return nowUs - 1_000 * Date.parse(periodEnd) < SHORTEST_MONTH_US;
  return periodEnd > longest.periodStart && periodEnd <= longest.periodEnd;
}

function findPeriodBefore({ calendar, period }: CalendarWindowLimit, nowUs: number) {
  const boundaries = calendar.boundariesAround(nowUs);
  return {
    per: period,
    periodStart: formatInstant(boundaries[PREVIOUS_START]!),
    periodEnd: formatInstant(boundaries[WINDOW_START]!),
  };
}

/**
 * Returns the present totals, and one for each unit and period in which only former limits have counted.
 * @param former newest first. A renamed limit leaves a copy of its count, which misses later checks and refunds.
 */
function combine(present: PreviousTotal[], former: PreviousTotal[]): PreviousTotal[] {
  const all = [...present, ...former];
  // After a move of the billing day, a total may have other dates than its copy. But a 0 with other dates is no copy.
  const covers = (other: PreviousTotal, total: PreviousTotal) =>
    haveSameUnitAndPeriod(other, total) &&
    (other.used !== 0 || other.periodEnd === total.periodEnd);
  const added = former.filter((total) => total === all.find((other) => covers(other, total)));

  return [...present, ...added].flatMap((total) => {
    if (total.used !== 0) return total;

    // Either all units were refunded, or this limit has not continued the older count.
    const { used: _, ...unknown } = total;
    if (former.some((other) => other.used && covers(total, other))) return unknown;

    // If the key was under a former limit when this period ended, this limit has not counted it.
    const isReplaced = added.some(
      ({ used, unit, periodEnd }) => used && unit === total.unit && periodEnd >= total.periodEnd,
    );
    return isReplaced || added.includes(total) ? [] : total;
  });
}

interface UnitAndPeriod {
  readonly unit?: string | undefined;
  readonly per: string;
}

export function haveSameUnitAndPeriod(a: UnitAndPeriod, b: UnitAndPeriod): boolean {
  return a.per === b.per && a.unit === b.unit;
}
