// Which calendar window a grant raises, and when.
//
// Example: 500 units are granted on 10 January, for a month that ends on 1 February. A daily plan has them on the 10th
// only, or each day would hand them out again. If the billing day moves to the 20th, they still last until 1 February,
// as the used units do.

import type { CalendarWindowLimit } from "../../algorithms/calendar-window/arithmetic.ts";
import { limitIdOf } from "../../algorithms/limit-id.ts";
import { findSameLimit, type IdPair, readIdPair } from "../../algorithms/same-limit.ts";
import { memoize } from "../../platform/memoize.ts";
import type { LimitSet } from "../limit-set.ts";

/** A checked grant. Its times are in ISO 8601. Grants of earlier versions have no `ids` and no `period`. */
export interface Grant {
  /** The id of the calendar window. */
  readonly limit: string;
  /** That window, and the others of its list and unit. */
  readonly ids?: readonly IdPair[];
  readonly units: number;
  readonly at: string;
  /** The period of that window at the time of the grant. */
  readonly period?: { readonly per: string; readonly end: string };
  /** The latest end, under any plan. */
  readonly periodEnd: string;
  /** A grant that was taken back only keeps its id in use. */
  readonly isUndone?: boolean;
}

export interface GrantEntry extends Grant {
  readonly atUs: number;
  readonly periodEndUs: number;
}

export const toUs = (time: string) => 1_000 * Date.parse(time);

export const windowsOf = ({ limits }: LimitSet) =>
  limits.filter((limit) => limit.algorithm === "calendar-window");

export function idPairOf(window: ReturnType<typeof windowsOf>[number]): IdPair {
  const { id, algorithm, limit, period: per, unit } = window;
  return [id, limitIdOf({ algorithm, limit, per, unit }, window)];
}

/** Returns the window of a grant in any list of limits. */
export function findGrantedWindow(set: LimitSet, { limit, ids }: Pick<Grant, "limit" | "ids">) {
  const before = (ids ?? [[limit, limit] as const]).map(readIdPair);
  const windows = windowsOf(set).filter(({ unit = "" }) => !ids || unit === before[0]!.unit);
  const after = windows.map(idPairOf).map(readIdPair);
  // Requests may bring rules with different names side by side, and each would hand out the grant.
  const isLenient = !windows.some(({ isOwnRule }) => isOwnRule);
  const same = findSameLimit(limit, { before, after, isLenient });
  return windows.find(({ id }) => id === same?.id);
}

/** Each check of a key looks up all its grants. */
const cachedWindows = memoize((set: LimitSet) =>
  memoize((grant: Grant) => findGrantedWindow(set, grant) ?? false),
);

/** Returns the index of the limit that a grant raises now, or -1. */
export function findRaised(set: LimitSet, grant: GrantEntry, nowUs: number): number {
  if (grant.isUndone || nowUs >= grant.periodEndUs) return -1;
  const window = cachedWindows(set)(grant);
  return window && isInPeriod(window, grant, nowUs) ? set.limits.indexOf(window) : -1;
}

function isInPeriod(window: CalendarWindowLimit, { atUs, period }: GrantEntry, nowUs: number) {
  const [, start, end] = window.calendar.boundariesAround(nowUs);
  if (atUs >= start!) return atUs < end!;
  // A new period has begun. If the grant's own has not ended, the billing day has moved.
  return window.period === period?.per && nowUs < toUs(period.end);
}
