// Which limits keep their closed periods, and for how long. Lua twin: KEPT_DAYS in record.lua.

import { DAY_US, MINUTE_US } from "../../../platform/time-units.ts";
import type { LimitBase } from "../../limit-base.ts";
import type { State } from "../../state/state.ts";
import type { CalendarPeriod } from "../calendar.ts";
import type { CalendarWindowLimit } from "../window-state.ts";
import { calendarEndOf, ownUnitsOf } from "../window-state.ts";

/**
 * From the end of a period. Months stay for the three longest months, and shorter ones for two periods. A year's export
 * needs the periods that closed early in it, so those of years stay for a year longer.
 */
export const KEPT_DAYS: Readonly<Record<CalendarPeriod, number>> = {
  day: 2,
  week: 14,
  month: 93,
  year: 366 + 93,
};

/** For this long after its end, a period still takes late units and refunds. Lua twin: arithmetic.lua. */
export const FINAL_AFTER_US = 2 * MINUTE_US;

type AnyLimit = LimitBase & { readonly algorithm: string };

/** Whether a limit is a calendar window of a month or longer, or has `keepPrevious`. */
export function keepsPeriods<Limit extends AnyLimit>(
  limit: Limit,
): limit is Limit & CalendarWindowLimit & Keeping {
  if (limit.algorithm !== "calendar-window") return false;
  const { period } = limit as Limit & CalendarWindowLimit;
  return period === "month" || period === "year" || limit.keepsPrevious === true;
}

/** Keeps TypeScript from concluding that any other limit is no calendar window. */
type Keeping = { readonly keepsPeriods?: true };

/** Returns the microseconds for which a store must keep a count, which is a closed period once it has ended. */
export function keptAsPeriod(limit: AnyLimit, state: State): number {
  if (!keepsPeriods(limit) || ownUnitsOf(state) <= 0) return 0;
  return calendarEndOf(state) + KEPT_DAYS[limit.period] * DAY_US - state.now;
}
