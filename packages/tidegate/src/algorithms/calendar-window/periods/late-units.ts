// Bills the units that arrive after their period has closed: those that a node has served during an outage, and those
// that are given back. Lua twin: late-units.lua.
//
// A period takes them until it is final, two minutes after its end. From then on, they are billed in the current one.
// If 40 units that a client has served on 31 January arrive at 00:01, January gets them, and at 00:03 February.
//
// The counts, which limit the key, have their own rules for such units. So call measureCounts(), change the counts, and
// then call billLateUnits().

import type { CompiledLimit } from "../../dispatch.ts";
import { reachesWindow, type Span } from "../../span.ts";
import { splitChoice } from "../../state/choice.ts";
import { type KeyMetadata, metadataOf } from "../../state/metadata.ts";
import { mapLimits, type State } from "../../state/state.ts";
import { startOfCount } from "../../window-count.ts";
import { WINDOW_START } from "../calendar.ts";
import { calendarEndOf, ownUnitsOf } from "../window-state.ts";
import { findLateUnits, openDraft } from "./drafts.ts";
import {
  addPeriod,
  lastEndOf,
  type PeriodRecord,
  periodOfRule,
  type StoredPeriod,
} from "./record.ts";
import { FINAL_AFTER_US, keepsPeriods } from "./retention.ts";
import {
  listWindows,
  recordOf,
  startOfPeriod,
  usedInPeriod,
  type Window,
  withRecord,
} from "./windows.ts";

export interface LateUnits {
  /** Below 0 for a refund. */
  readonly units: number;
  /** When they were served, in microseconds. */
  readonly at: number;
}

export interface LateNews {
  /** Returns the units that one limit has been sent. */
  unitsOf(state: State): readonly LateUnits[];
  /** The result of measureCounts(). */
  readonly before: readonly number[];
  /** The choice that the key had before it got that of these units. */
  readonly storedChoice?: string;
}

/** Returns the own units of each limit; undefined if none keeps its periods. */
export function measureCounts(
  limits: readonly CompiledLimit[],
  keyState: State,
): number[] | undefined {
  if (!limits.some(keepsPeriods)) return undefined;
  return mapLimits(limits, keyState, (limit, state) =>
    keepsPeriods(limit) ? ownUnitsOf(state) : 0,
  );
}

/** Dates a span that a node has served. Its way to the store makes it seem later, but must not change its window. */
export function dateSpan(state: State, span: Span): LateUnits {
  const start = startOfCount(state);
  const at = span.at ?? state.now;
  const isOfWindow = reachesWindow(span, start, calendarEndOf(state));
  return { units: span.units, at: isOfWindow ? Math.max(at, start) : Math.min(at, start - 1) };
}

/** Returns the key's new metadata. Its state must be advanced. */
export function billLateUnits(
  limits: readonly CompiledLimit[],
  keyState: State,
  { unitsOf, before, storedChoice = "" }: LateNews,
): KeyMetadata {
  const record = recordOf(keyState);
  const windows = listWindows(limits, keyState, record.open);
  const concerned = windows.filter((window) =>
    unitsOf(window.state).some(({ at }) => isLate(record, window, at)),
  );
  if (concerned.length === 0) return metadataOf(keyState);

  // January's units must not put January's plan on a February that is in use.
  const keepsChoice =
    splitChoice(storedChoice).terms !== "" &&
    windows.some((window) =>
      isInUse(record, window, before[window.state.index]! - window.open.recorded),
    ) &&
    windows.every((window) => unitsOf(window.state).every(({ at }) => isLate(record, window, at)));

  for (const window of concerned) {
    const { state, open } = window;
    let used = before[state.index]! - open.recorded;
    for (const late of unitsOf(state)) used += place(record, window, late, used);
    window.open = { since: open.since, recorded: ownUnitsOf(state) - used };
  }
  const metadata = withRecord(keyState, record, windows);
  return keepsChoice ? { ...metadata, choice: storedChoice } : metadata;
}

/**
 * Bills units that were served under other calendars than the key's stored `limits`. To convert the key would close its
 * periods, so no count gets them. Returns undefined unless those periods are in use, and have begun after the units.
 */
export function billWithoutCounts(
  limits: readonly CompiledLimit[],
  keyState: State,
  late: readonly LateUnits[],
): KeyMetadata | undefined {
  const record = recordOf(keyState);
  const windows = listWindows(limits, keyState, record.open);
  const isLater = (window: Window) =>
    calendarEndOf(window.state) > keyState.now &&
    isInUse(record, window, usedInPeriod(window)) &&
    late.every(({ at }) => at < startOfPeriod(window));
  if (late.length === 0 || windows.length === 0 || !windows.every(isLater)) return undefined;

  for (const window of windows) {
    for (const { units, at } of late) {
      const period = findPeriod(record, window, Math.max(at, keyState.now - FINAL_AFTER_US));
      (period ?? openDraft(record, window)).used += units;
    }
  }
  return withRecord(keyState, record, windows);
}

/** Whether the current period has anything to bill. Its count has `used` units. */
function isInUse(record: PeriodRecord, window: Window, used: number): boolean {
  return used > 0 || findLateUnits(record, window) > 0;
}

/** Whether an instant is in an earlier window, or before the end of a period that has closed in this one. */
function isLate(record: PeriodRecord, { state, open }: Window, at: number): boolean {
  return at < Math.max(startOfCount(state), Math.min(open.since, lastEndOf(record, state.now)));
}

/** Adds units to the record. Returns those that the current period must take instead, which has `used` so far. */
function place(record: PeriodRecord, window: Window, late: LateUnits, used: number): number {
  const { units } = late;
  if (!isLate(record, window, late.at)) return units;

  // Any period that contains this instant is not final yet.
  const at = Math.max(late.at, window.state.now - FINAL_AFTER_US);
  const period = findPeriod(record, window, at);
  if (units > 0) {
    if (period !== undefined || at < startOfCount(window.state)) {
      addToEndedPeriod(record, window, { units, at });
    } else if (used > 0) {
      return units;
    } else {
      // If these units put February in use, it would keep January's plan after a downgrade.
      openDraft(record, window).used += units;
    }
  } else if (period !== undefined) {
    period.used -= Math.min(-units, Math.max(period.used, 0));
  } else {
    // The refund lowers the current bill, but not the count, or a key could save up one quota for the next.
    const final = findPeriod(record, window, late.at)?.used ?? 0;
    const credit = Math.min(-units, used + findLateUnits(record, window) + final);
    if (credit > 0) openDraft(record, window).used -= credit;
  }
  return 0;
}

/** Adds units to the closed period of their time. If the key has none, it gets one that ends with the last window. */
export function addToEndedPeriod(record: PeriodRecord, window: Window, late: LateUnits): void {
  const { limit, state, terms } = window;
  const period = findPeriod(record, window, late.at);
  if (period !== undefined) {
    period.used += late.units;
    return;
  }

  const end = startOfCount(state);
  const start = Math.max(
    limit.calendar.boundariesAround(end - 1)[WINDOW_START]!,
    ...record.closed.flatMap((other) =>
      standsFor(other, window) && other.end < end ? other.end : 0,
    ),
  );
  addPeriod(record, { ...terms, rule: limit.rule, start, end, used: late.units, closedBy: "end" });
}

/** Returns the closed period in which a limit has counted at an instant. The limit may have had another name. */
function findPeriod(record: PeriodRecord, window: Window, at: number): StoredPeriod | undefined {
  const contains = ({ start, end }: StoredPeriod) =>
    start > 0 && start <= at && at < end && end <= window.state.now;
  const periods = record.closed.filter((period) => contains(period) && standsFor(period, window));
  return periods.find(({ name }) => name === window.terms.name) ?? periods[0];
}

/** Whether a period has counted in the place of a limit: it has the same length, or other limits have closed it. */
export function standsFor({ rule, closedBy }: StoredPeriod, { limit }: Window): boolean {
  return periodOfRule(rule) === limit.period || closedBy === "change";
}
