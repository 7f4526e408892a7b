// Checks a new grant, and finds its calendar window.

import type { CalendarWindowLimit } from "../algorithms/calendar-window/arithmetic.ts";
import { DAYS_MAX } from "../algorithms/calendar-window/calendar.ts";
import { formatInstant } from "../algorithms/state/state.ts";
import type { KeyRequest } from "../limiter.ts";
import { readInstant } from "../options/instant.ts";
import {
  joinWords,
  MAX_UNITS,
  optionError,
  positiveInteger,
  validateOptions,
} from "../options/options.ts";
import { invalid } from "../options/problem.ts";
import type { GrantOptions } from "../policy/grants/grant-table.ts";
import {
  findGrantedWindow,
  type Grant,
  idPairOf,
  windowsOf,
} from "../policy/grants/granted-window.ts";
import type { LimitSet } from "../policy/limit-set.ts";
import { limitSetsOf } from "../policy/plans.ts";
import { validateId } from "../policy/request.ts";
import type { CallContext } from "./call-context.ts";
import { type Resolved, resolve } from "./requests/resolve-request.ts";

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
  rejectExpiry(options);
  validateOptions("grant", options, ["id", "units", "limit", "at", "periodEnd"]);
  validateId(options.id ?? "");
  const units = positiveInteger("units", options.units, MAX_UNITS);
  const nowUs = context.entries.clock.now();
  const atUs = readTime("at", options.at) ?? nowUs;
  const givenEndUs = readTime("periodEnd", options.periodEnd);

  const allSets = [lastLimits, ...limitSetsOf(entry.limits, entry.plans)];
  if (earlier) {
    validateRepeat(earlier, options, allSets);
    return earlier;
  }

  const at = formatInstant(atUs);
  if (givenEndUs !== undefined && givenEndUs <= atUs) {
    throw optionError("periodEnd", `after the time of the grant, ${at}`, options.periodEnd);
  }

  // Applications add their saved grants after each restart. An expired one raises nothing, so it need not fit the
  // plans, which may have changed since.
  const isExpired = givenEndUs !== undefined && givenEndUs <= nowUs;
  if (options.limit === undefined && !isExpired) {
    rejectSeveralWindows(allSets);
  }

  const { set, window } = findWindow(allSets, options.limit);
  const ofUnit = windowsOf(set).filter(({ unit }) => unit === window.unit);
  const granted = { limit: window.id, ids: ofUnit.map(idPairOf) };
  const windowsIn = (sets: readonly LimitSet[]) =>
    sets.flatMap((limits) => findGrantedWindow(limits, granted) ?? []);
  if (givenEndUs !== undefined && !isExpired) {
    rejectDistantEnd([window, ...windowsIn(allSets)], givenEndUs - atUs, options);
  }

  // Without a known plan, the key's next request may bring any of them.
  const isPlanKnown = target.limits.plan !== undefined || target.limits.choice !== "";
  const possibleWindows = windowsIn(isPlanKnown ? [lastLimits, set] : allSets);
  const ends = possibleWindows.map((same) => findPeriodEnd(same, atUs));
  const periodEnd = formatInstant(givenEndUs ?? Math.max(...ends));

  // An end in the window's next period would hand out the units twice.
  const latestUs = isAddedOnce ? findPeriodEnd(window, atUs) : Infinity;
  const endUs = Math.min(findPeriodEnd(window, atUs, givenEndUs), latestUs);
  const period = { per: window.period, end: formatInstant(endUs) };
  return { ...granted, units, at, period, periodEnd };
}

/** An override takes an `until`. For a grant, the nearest name would be `units`, which misleads. */
function rejectExpiry(options: GrantOptions): void {
  if (!("until" in Object(options))) return;

  throw invalid({
    path: ["until"],
    wrong: "is not an option of a grant, which lasts for one period of its limit",
    remedy: "pass the end of the key's billing period as periodEnd, or leave it out",
  });
}

function readTime(field: string, value: GrantOptions["at"]): number | undefined {
  if (value === undefined) return undefined;
  const us = readInstant(field, value);
  if (!Number.isSafeInteger(us)) throw optionError(field, "before the year 2255", value);
  return us;
}

/** The caller's end replaces that of the calendar, unless it is too far away for one period of this window. */
function findPeriodEnd(window: CalendarWindowLimit, atUs: number, givenEndUs = Infinity): number {
  if (givenEndUs - atUs <= longestPeriodUs(window)) return givenEndUs;
  return window.calendar.boundariesAround(atUs)[2]!;
}

function longestPeriodUs({ period }: CalendarWindowLimit): number {
  // The end of summer time adds an hour.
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

/** The key may change its plan. Units that were bought for a month must not go to its daily window by default. */
function rejectSeveralWindows(sets: readonly LimitSet[]): void {
  if (sets.every((set) => windowsOf(set).length <= 1)) return;
  throw limitError(sets, undefined, "the policy or a plan has several, so name the one to raise");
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

/** Searches the lists of limits in their order. Without a name or id, it returns the first calendar window. */
function findWindow(sets: readonly LimitSet[], wanted: string | undefined) {
  for (const set of sets) {
    const window = windowsOf(set).find(
      (window) => wanted === undefined || wanted === nameIn(set, window) || wanted === window.id,
    );
    if (window) return { set, window };
  }
  throw limitError(sets, wanted, "to raise another kind of limit, use an override");
}

function nameIn(set: LimitSet, window: LimitSet["limits"][number]): string {
  return set.names[set.limits.indexOf(window)]!;
}

function limitError(sets: readonly LimitSet[], wanted: string | undefined, remedy: string) {
  const names = new Set(sets.flatMap((set) => windowsOf(set).map((window) => nameIn(set, window))));
  const choices = names.size > 0 ? `: ${joinWords([...names])}` : ", and the policy has none";
  return optionError("limit", `a calendar window${choices}`, wanted, remedy);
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
