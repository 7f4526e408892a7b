// A grant gives a key extra units on top of one calendar window. The key's limits may change afterwards, as with
// another plan. This file finds the window that a grant raises among the present limits, and decides for how long.
//
// Example: 500 units are granted on 10 January, for a month that ends on 1 February. A daily plan has them on the 10th
// only, or each day would hand them out again. If the billing day moves to the 20th, they still last until 1 February,
// as the used units do.

import type { CalendarWindowLimit } from "../../algorithms/calendar-window/arithmetic.ts";
import { WINDOW_END, WINDOW_START } from "../../algorithms/calendar-window/calendar.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { limitIdOf } from "../../algorithms/limit-id.ts";
import { findSameLimit, type IdPair, readIdPair } from "../../algorithms/same-limit.ts";
import { memoize } from "../../platform/memoize.ts";
import type { LimitSet } from "../limit-set.ts";

/**
 * A checked grant, as it is saved. Its times are in ISO 8601.
 *
 * It has two ends, because the same window may be daily in one plan and monthly in another. A grant on 10 January under
 * the daily plan has `period.end` on the 11th. If the key may change to the monthly plan, `periodEnd` is 1 February.
 */
export interface Grant {
  /** The id of the calendar window that it raises, such as "quota" or "/month". */
  readonly limit: string;
  /** All calendar windows with the same unit in its list. They help to recognise the window in another list. */
  readonly ids: readonly IdPair[];
  readonly units: number;
  /** The grant is for the period that contains this time. */
  readonly at: string;
  /** That period in the window for which the grant was made: its length, such as "day", and its end. */
  readonly period: { readonly per: string; readonly end: string };
  /** The grant expires at this time under every plan. */
  readonly periodEnd: string;
  /** Whether the grant was taken back. It then only keeps its id in use. */
  readonly isUndone?: boolean;
}

/** A grant in memory, with its times parsed. */
export interface GrantEntry extends Grant {
  readonly atUs: number;
  readonly periodEndUs: number;
}

type CalendarLimit = Extract<CompiledLimit, CalendarWindowLimit>;

/** Returns the index of the limit that a grant raises now, or -1. */
export function findRaised(set: LimitSet, grant: GrantEntry, nowUs: number): number {
  const hasExpired = nowUs >= grant.periodEndUs;
  if (grant.isUndone || hasExpired) return -1;

  const window = windowFinderOf(set)(grant);
  if (window === null || !isInCurrentPeriod(grant, window, nowUs)) return -1;
  return set.limits.indexOf(window);
}

/** Returns the instant until which a grant raises the window that it raises now. */
export function findRaisedUntil(window: CalendarLimit, grant: GrantEntry, nowUs: number): number {
  const boundaries = window.calendar.boundariesAround(nowUs);
  const ownPeriodEndUs = grant.atUs < boundaries[WINDOW_START]! ? 0 : boundaries[WINDOW_END]!;
  const movedEndUs = hasBillingDayMoved(grant, window, nowUs) ? toUs(grant.period.end) : 0;
  return Math.min(Math.max(ownPeriodEndUs, movedEndUs), grant.periodEndUs);
}

/** Each check of a key looks up all its grants, so the search is cached. memoize() cannot store undefined. */
const windowFinderOf = memoize((set: LimitSet) =>
  memoize((grant: Grant) => findGrantedWindow(set, grant) ?? null),
);

/** A grant applies in the period of `window` that contains its time. */
function isInCurrentPeriod(grant: GrantEntry, window: CalendarLimit, nowUs: number): boolean {
  const boundaries = window.calendar.boundariesAround(nowUs);
  const isForEarlierPeriod = grant.atUs < boundaries[WINDOW_START]!;
  if (isForEarlierPeriod) return hasBillingDayMoved(grant, window, nowUs);

  const isForLaterPeriod = grant.atUs >= boundaries[WINDOW_END]!;
  return !isForLaterPeriod;
}

/** Whether a window has begun a new period of the same length, although the grant's original one has not ended. */
function hasBillingDayMoved(
  { period: original }: Grant,
  window: CalendarLimit,
  nowUs: number,
): boolean {
  return window.period === original.per && nowUs < toUs(original.end);
}

/** Returns the calendar window of `set` that is the same limit as the one for which a grant was made. */
export function findGrantedWindow(
  set: LimitSet,
  { limit: grantedId, ids: idsAtGrant }: Pick<Grant, "limit" | "ids">,
): CalendarLimit | undefined {
  // Compare the windows of the grant's unit, then and now, as if the one list had been edited into the other.
  const before = idsAtGrant.map(readIdPair);
  const grantedUnit = before[0]!.unit;
  const windows = windowsOf(set).filter(({ unit = "" }) => unit === grantedUnit);
  const after = windows.map(idPairOf).map(readIdPair);

  // Paid units must not get lost, so a doubtful match counts. The exception is a window that a request has brought and
  // that the policy does not have. Requests may bring many of those side by side, and each would hand out the grant.
  const isLenient = !windows.some(({ isOwnRule }) => isOwnRule);
  const same = findSameLimit(grantedId, { before, after, isLenient });
  return windows.find(({ id }) => id === same?.id);
}

export function windowsOf({ limits }: LimitSet): CalendarLimit[] {
  return limits.filter((limit) => limit.algorithm === "calendar-window");
}

/** Returns the `ids` of a grant for a window: those of all windows with its unit. */
export function listIdPairs(set: LimitSet, window: CalendarLimit): IdPair[] {
  return windowsOf(set)
    .filter(({ unit }) => unit === window.unit)
    .map(idPairOf);
}

/** Returns the id of a window, and the id that it would have without a name. */
export function idPairOf(window: CalendarLimit): IdPair {
  const { id, algorithm, limit, period, unit } = window;
  return [id, limitIdOf({ algorithm, limit, per: period, unit }, window)];
}

export function toEntry(grant: Grant): GrantEntry {
  return { ...grant, atUs: toUs(grant.at), periodEndUs: toUs(grant.periodEnd) };
}

function toUs(isoTime: string): number {
  return 1_000 * Date.parse(isoTime);
}
