// Decides which calendar window a new grant raises. A grant gives one key extra units for one period, such as 500 more
// requests this month. grant-period.ts decides when that period ends.
//
// The key may change its plan, and the same window may be daily in one plan and monthly in another. These versions of
// a window are its "counterparts".

import type { CalendarWindowLimit } from "../algorithms/calendar-window/arithmetic.ts";
import { DAYS_MAX } from "../algorithms/calendar-window/calendar.ts";
import { formatInstant } from "../algorithms/state/state.ts";
import { joinWords, optionError } from "../options/options.ts";
import { invalid } from "../options/problem.ts";
import { HOUR_US } from "../platform/time-units.ts";
import type { GrantOptions } from "../policy/grants/grant-options.ts";
import {
  findGrantedWindow,
  type Grant,
  listIdPairs,
  windowsOf,
} from "../policy/grants/granted-window.ts";
import type { LimitSet } from "../policy/limit-set.ts";

/** The parsed options of a grant. Times are in microseconds since the epoch. */
export interface GrantTerms {
  readonly options: GrantOptions;
  readonly units: number;
  readonly atUs: number;
  /** The end of the key's billing period, if the caller has passed it as `periodEnd`. */
  readonly billingEndUs: number | undefined;
}

/** A calendar window, and the set of limits in which it was found. */
export interface FoundWindow {
  readonly set: LimitSet;
  readonly window: ReturnType<typeof windowsOf>[number];
}

type WindowIdentity = Pick<Grant, "limit" | "ids">;

/**
 * Returns the window that a new grant raises.
 * @throws TidegateError INVALID_OPTION if there is none, if it is ambiguous, or if `periodEnd` does not fit it.
 */
export function chooseWindowToRaise(sets: readonly LimitSet[], terms: GrantTerms): FoundWindow {
  const { options, atUs, billingEndUs } = terms;
  const at = formatInstant(atUs);
  if (billingEndUs !== undefined && billingEndUs <= atUs) {
    throw optionError("periodEnd", `after the time of the grant, ${at}`, options.periodEnd);
  }

  // The key may change its plan. Units that were bought for a month must not go to its daily window by default.
  if (options.limit === undefined && sets.some((set) => windowsOf(set).length > 1)) {
    throw limitError(sets, undefined, "the policy or a plan has several, so name the one to raise");
  }

  const found = lookUpWindow(sets, options.limit);
  if (billingEndUs !== undefined) {
    const windows = [found.window, ...listCounterparts(sets, found)];
    rejectDistantEnd(windows, billingEndUs - atUs, options);
  }
  return found;
}

/** Finds a calendar window, preferring earlier sets. Without a name or id, it returns the first one. */
export function lookUpWindow(sets: readonly LimitSet[], nameOrId: string | undefined): FoundWindow {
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

function longestPeriodUs({ period }: CalendarWindowLimit): number {
  // A period in which daylight saving time ends is an hour longer.
  return (24 * DAYS_MAX[period] + 1) * HOUR_US;
}

/** Rejects a billing end that is more than one period away. Any nearer one is possible, with the right billing day. */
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
export function identifyWindow({ set, window }: FoundWindow): WindowIdentity {
  return { limit: window.id, ids: listIdPairs(set, window) };
}

/** Returns the "counterparts" of a window: in each of these sets, the one that a grant for `found` would raise. */
export function listCounterparts(sets: readonly LimitSet[], found: FoundWindow) {
  const identity = identifyWindow(found);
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
  if (names.size === 0) {
    const sentence = "a grant needs a calendar window, and the policy has none";
    return invalid({ path: ["limit"], sentence, remedy });
  }

  return optionError("limit", `a calendar window: ${joinWords([...names])}`, nameOrId, remedy);
}
