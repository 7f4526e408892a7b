// Checks a new grant, and finds its calendar window.

import type { CalendarWindowLimit } from "../algorithms/calendar-window/arithmetic.ts";
import { DAYS_MAX } from "../algorithms/calendar-window/calendar.ts";
import { formatInstant } from "../algorithms/state.ts";
import type { KeyRequest } from "../limiter.ts";
import { readInstant } from "../options/instant.ts";
import {
  joinWords,
  MAX_UNITS,
  optionError,
  positiveInteger,
  validateOptions,
} from "../options/options.ts";
import type { GrantOptions } from "../policy/grant-table.ts";
import { findGrantedWindow, type Grant, idPairOf, windowsOf } from "../policy/granted-window.ts";
import type { LimitSet } from "../policy/limit-set.ts";
import { limitSetsOf } from "../policy/plans.ts";
import { validateId } from "../policy/request.ts";
import type { CallContext } from "./call-context.ts";
import { type Resolved, resolve } from "./resolve.ts";

const HOUR_US = 3_600_000_000;

interface KeyHistory {
  /** The grant that has this id already. The options must repeat it, or a purchase would be lost. */
  readonly earlier: Grant | undefined;
  /** The limits of the key's last charge. It may have changed its plan since. */
  readonly lastLimits?: LimitSet;
  /** Otherwise the grant may be added again after a restart, and its billing day may have moved since. */
  readonly isAddedOnce?: boolean;
}

/**
 * Returns the grant to save.
 * @throws TidegateError as Limiter.addGrant().
 */
export function readGrant(
  context: CallContext,
  { entry, target }: Resolved,
  options: GrantOptions,
  { earlier, lastLimits = target.limits, isAddedOnce }: KeyHistory,
): Grant {
  validateOptions("grant", options, ["id", "units", "limit", "at", "until"]);
  validateId(options.id ?? "");
  const units = positiveInteger("units", options.units, MAX_UNITS);
  const atUs = readTime("at", options.at) ?? context.entries.clock.now();
  const untilUs = readTime("until", options.until);
  const allSets = [lastLimits, ...limitSetsOf(entry.limits, entry.plans)];
  if (earlier) {
    validateRepeat(earlier, options, allSets);
    return earlier;
  }
  const at = formatInstant(atUs);
  if (untilUs !== undefined && untilUs <= atUs)
    throw optionError("until", `after the time of the grant, ${at}`, options.until);

  const { set, window } = findWindow(allSets, options.limit);
  const ofUnit = windowsOf(set).filter(({ unit }) => unit === window.unit);
  const granted = { limit: window.id, ids: ofUnit.map(idPairOf) };
  // Without a known plan, the key's next request may bring any of them.
  const isPlanKnown = target.limits.plan !== undefined || target.limits.choice !== "";
  const ends = (isPlanKnown ? [lastLimits, set] : allSets)
    .flatMap((limits) => findGrantedWindow(limits, granted) ?? [])
    .map((same) => findPeriodEnd(same, atUs));
  // An end in the window's next period would hand out the units twice.
  const latestUs = isAddedOnce ? findPeriodEnd(window, atUs) : Infinity;
  const endUs = Math.min(findPeriodEnd(window, atUs, untilUs), latestUs);
  const period = { per: window.period, end: formatInstant(endUs) };
  return { ...granted, units, at, period, until: formatInstant(untilUs ?? Math.max(...ends)) };
}

function readTime(field: string, value: GrantOptions["at"]): number | undefined {
  if (value === undefined) return undefined;
  const us = readInstant(field, value);
  if (!Number.isSafeInteger(us)) throw optionError(field, "before the year 2255", value);
  return us;
}

/** The caller's end replaces that of the calendar, unless it is too far away for one period of this window. */
function findPeriodEnd(window: CalendarWindowLimit, atUs: number, untilUs = Infinity): number {
  // The end of summer time adds an hour.
  const longestUs = (24 * DAYS_MAX[window.period] + 1) * HOUR_US;
  return untilUs - atUs <= longestUs ? untilUs : window.calendar.boundariesAround(atUs)[2]!;
}

function validateRepeat(
  earlier: Grant,
  { id, units, limit }: GrantOptions,
  sets: readonly LimitSet[],
): void {
  const taken = (reason: string) =>
    optionError("id", "unique for each grant of a key", id, `${reason}, so choose another`);
  if (earlier.isUndone) throw taken("the grant with this id was taken back");
  // The key may have other windows by now.
  const other =
    limit === undefined || limit === earlier.limit ? undefined : findWindow(sets, limit);
  if (units !== earlier.units || (other && other.window !== findGrantedWindow(other.set, earlier)))
    throw taken(`this id has granted ${earlier.units} units of "${earlier.limit}"`);
}

/** Searches the lists of limits in their order. */
function findWindow(sets: readonly LimitSet[], wanted: string | undefined) {
  const known = new Set<string>();
  for (const set of sets) {
    const windows = windowsOf(set);
    for (const window of windows) {
      const name = set.names[set.limits.indexOf(window)]!;
      const isOnly = windows.length === 1 && known.size === 0;
      if (wanted === undefined ? isOnly : wanted === name || wanted === window.id)
        return { set, window };
      known.add(name);
    }
  }
  const choices = known.size > 0 ? `: ${joinWords([...known])}` : ", and the policy has none";
  throw optionError(
    "limit",
    `a calendar window${choices}`,
    wanted,
    "to raise another kind of limit, use an override",
  );
}

/** See Limiter.addGrant(). */
export function addGrant(context: CallContext, request: KeyRequest, options: GrantOptions): void {
  const resolved = resolve(context, request);
  const { entry, key } = resolved;
  const earlier = context.entries.grants.of(entry.name, key).get(options?.id);
  const grant = readGrant(context, resolved, options, { earlier });
  if (earlier === undefined)
    context.editor.setGrant({ policy: entry.name, key, id: options.id }, grant);
}

/** See Limiter.deleteGrant(). */
export function deleteGrant(context: CallContext, request: KeyRequest, id: string): boolean {
  const { entry, key } = resolve(context, request);
  const grant = context.entries.grants.of(entry.name, key).get(id);
  if (grant === undefined || grant.isUndone) return false;
  context.editor.setGrant({ policy: entry.name, key, id }, { ...grant, isUndone: true });
  return true;
}
