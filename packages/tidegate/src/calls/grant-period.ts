// Decides which calendar window a new grant raises, and until when. A grant gives one key extra units for one period,
// such as 500 more requests this month.
//
// The key may change its plan meanwhile, and the same window may be daily in one plan and monthly in another. So a
// grant has two ends: `period.end` for the window in which it was given, and `periodEnd`, the latest under any plan.

import type { CalendarWindowLimit } from "../algorithms/calendar-window/arithmetic.ts";
import { DAYS_MAX } from "../algorithms/calendar-window/calendar.ts";
import { formatInstant } from "../algorithms/state/state.ts";
import { joinWords, optionError } from "../options/options.ts";
import type { GrantOptions } from "../policy/grants/grant-table.ts";
import {
  findGrantedWindow,
  type Grant,
  idPairOf,
  windowsOf,
} from "../policy/grants/granted-window.ts";
import type { LimitSet } from "../policy/limit-set.ts";

const HOUR_US = 3_600_000_000;

/** The parsed options of a grant. Times are in microseconds since the epoch. */
export interface GrantTerms {
  readonly options: GrantOptions;
  readonly units: number;
  readonly atUs: number;
  /** The end of the key's billing period, if the caller has passed it. */
  readonly periodEndUs: number | undefined;
  /**
   * Whether that end has passed. Applications add their saved grants again after each restart. An expired one raises
   * nothing, so it need not fit the plans, which may have changed since.
   */
  readonly isExpired: boolean;
}

/** The sets of limits that a key has, or may get. */
export interface KeyLimits {
  readonly current: LimitSet;
  /** The current limits, followed by those of the policy and of each plan. */
  readonly all: readonly LimitSet[];
  /** Whether the request or an override has chosen a plan or limits. */
  readonly isPlanKnown: boolean;
}

/** A calendar window, and the set of limits in which it was found. */
interface FoundWindow {
  readonly set: LimitSet;
  readonly window: ReturnType<typeof windowsOf>[number];
}

type WindowIdentity = Pick<Grant, "limit" | "ids">;

/**
 * Returns the window that a new grant raises.
 * @throws TidegateError INVALID_OPTION if there is none, if it is ambiguous, or if `periodEnd` does not fit it.
 */
export function chooseWindow(sets: readonly LimitSet[], terms: GrantTerms): FoundWindow {
  const { options, atUs, periodEndUs, isExpired } = terms;
  const at = formatInstant(atUs);
  if (periodEndUs !== undefined && periodEndUs <= atUs) {
    throw optionError("periodEnd", `after the time of the grant, ${at}`, options.periodEnd);
  }
  if (isExpired) return findWindow(sets, options.limit);

  // The key may change its plan. Units that were bought for a month must not go to its daily window by default.
  if (options.limit === undefined && sets.some((set) => windowsOf(set).length > 1)) {
    throw limitError(sets, undefined, "the policy or a plan has several, so name the one to raise");
  }

  const found = findWindow(sets, options.limit);
  if (periodEndUs !== undefined) {
    const windows = [found.window, ...findSameWindows(sets, identifyWindow(found))];
    rejectDistantEnd(windows, periodEndUs - atUs, options);
  }
  return found;
}

/** @param endUs the end of the grant's period in the window that was found. */
export function buildGrant(
  { units, atUs, periodEndUs }: GrantTerms,
  limits: KeyLimits,
  found: FoundWindow,
  endUs: number,
): Grant {
  const identity = identifyWindow(found);

  // If the key's plan is unknown, its next request may name any plan. The grant must last long enough for each.
  const possibleSets = limits.isPlanKnown ? [limits.current, found.set] : limits.all;
  const ends = findSameWindows(possibleSets, identity).map((same) => findCalendarEnd(same, atUs));

  return {
    ...identity,
    units,
    at: formatInstant(atUs),
    period: { per: found.window.period, end: formatInstant(endUs) },
    periodEnd: formatInstant(periodEndUs ?? Math.max(...ends)),
  };
}

/** Finds a calendar window, preferring earlier sets. Without a name or id, it returns the first one. */
export function findWindow(sets: readonly LimitSet[], nameOrId: string | undefined): FoundWindow {
  const candidates = listWindows(sets);
  const found =
    nameOrId === undefined
      ? candidates[0]
      : candidates.find((each) => nameOf(each) === nameOrId || each.window.id === nameOrId);

  if (found === undefined) {
    throw limitError(sets, nameOrId, "to raise another kind of limit, use an override");
  }
  return found;
}

/**
 * Returns the end of a grant's period in a window. The caller's `periodEnd` takes precedence over the calendar, unless
 * it is more than one period away: the end of a billing month does not apply to a daily window.
 */
export function findPeriodEnd(window: CalendarWindowLimit, terms: GrantTerms): number {
  const { atUs, periodEndUs } = terms;
  const fitsWindow = periodEndUs !== undefined && periodEndUs - atUs <= longestPeriodUs(window);
  return fitsWindow ? periodEndUs : findCalendarEnd(window, atUs);
}

/** Returns the end of the calendar period that contains `atUs`. */
export function findCalendarEnd(window: CalendarWindowLimit, atUs: number): number {
  const [_previousStart, _start, end] = window.calendar.boundariesAround(atUs);
  return end!;
}

function longestPeriodUs({ period }: CalendarWindowLimit): number {
  // A period in which daylight saving time ends is an hour longer.
  return (24 * DAYS_MAX[period] + 1) * HOUR_US;
}

/** Requests may bring any billing day, so a period can end at any time within its length, but no later. */
function rejectDistantEnd(
  windows: readonly CalendarWindowLimit[],
  distanceUs: number,
  { periodEnd }: GrantOptions,
): void {
  const longest = windows.reduce((a, b) => (longestPeriodUs(b) > longestPeriodUs(a) ? b : a));
  if (distanceUs <= longestPeriodUs(longest)) return;

  throw optionError(
    "periodEnd",
    `at most a ${longest.period} after the time of the grant`,
    periodEnd,
    "a grant lasts for one period of its limit, so pass the end of that period or leave it out",
  );
}

/** The key's limits may change later. These ids let findGrantedWindow() recognise the window among the new ones. */
function identifyWindow({ set, window }: FoundWindow): WindowIdentity {
  const withSameUnit = windowsOf(set).filter(({ unit }) => unit === window.unit);
  return { limit: window.id, ids: withSameUnit.map(idPairOf) };
}

function findSameWindows(sets: readonly LimitSet[], identity: WindowIdentity) {
  return sets.flatMap((set) => findGrantedWindow(set, identity) ?? []);
}

function listWindows(sets: readonly LimitSet[]): FoundWindow[] {
  return sets.flatMap((set) => windowsOf(set).map((window) => ({ set, window })));
}

function nameOf({ set, window }: FoundWindow): string {
  return set.names[set.limits.indexOf(window)]!;
}

function limitError(sets: readonly LimitSet[], nameOrId: string | undefined, remedy: string) {
  const names = new Set(listWindows(sets).map(nameOf));
  const choices = names.size > 0 ? `: ${joinWords([...names])}` : ", and the policy has none";
  return optionError("limit", `a calendar window${choices}`, nameOrId, remedy);
}
