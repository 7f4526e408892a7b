// Decides how long a new grant lasts. A grant gives one key extra units for one period of a calendar window, such as
// 500 more requests this month. The period ends with the calendar, unless the caller passes the key's "billing end".
//
// The key may change its plan meanwhile, and the window may be daily in one plan and monthly in another. These are its
// "counterparts". So a grant stores two times. For a grant on 10 May to a key whose plan is unknown, they are:
//
//   the window end   11 May   the end of the daily window in which it was given
//   the expiry       1 June   the last end of any counterpart, after which no plan has the units

import type { CalendarWindowLimit } from "../algorithms/calendar-window/arithmetic.ts";
import { formatInstant } from "../algorithms/state/state.ts";
import type { Grant } from "../policy/grants/granted-window.ts";
import type { LimitSet } from "../policy/limit-set.ts";
import {
  type FoundWindow,
  type GrantTerms,
  identifyWindow,
  listCounterparts,
} from "./grant-window.ts";

/** The sets of limits that a key has, or may get. */
export interface KeyLimits {
  readonly current: LimitSet;
  /** The current limits, followed by those of the policy and of each plan. */
  readonly all: readonly LimitSet[];
  /** Whether `current` is from a request, an override or the key's last check, and so is no guess. */
  readonly isPlanKnown: boolean;
}

/** Returns the grant as it is stored, with the two times that the header describes. */
export function buildGrant(
  { units, atUs, billingEndUs }: GrantTerms,
  limits: KeyLimits,
  found: FoundWindow,
): Grant {
  // The calendar bounds the billing end. With a daily window, an end at 00:30 would otherwise hand out the units again
  // after midnight.
  const windowEndUs = Math.min(
    findCalendarEnd(found.window, atUs),
    billingEndUs ?? Number.POSITIVE_INFINITY,
  );
  const expiryUs = billingEndUs ?? findLatestCalendarEnd(limits, found, atUs);

  return {
    ...identifyWindow(found),
    units,
    at: formatInstant(atUs),
    period: { per: found.window.period, end: formatInstant(windowEndUs) },
    periodEnd: formatInstant(expiryUs),
  };
}

/** Returns the end of the calendar period that contains `atUs`. */
function findCalendarEnd(window: CalendarWindowLimit, atUs: number): number {
  const [_previousStart, _start, end] = window.calendar.boundariesAround(atUs);
  return end!;
}

function findLatestCalendarEnd(limits: KeyLimits, found: FoundWindow, atUs: number): number {
  // If the key's plan is unknown, its next request may name any plan. The grant must last long enough for each.
  const possibleSets = limits.isPlanKnown ? [limits.current, found.set] : limits.all;
  const windows = listCounterparts(possibleSets, found);
  return Math.max(...windows.map((window) => findCalendarEnd(window, atUs)));
}
