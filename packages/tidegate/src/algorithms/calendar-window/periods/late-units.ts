// Corrects closed periods by units that arrive late: those that a node has served during an outage, and those that a
// reservation gives back. They belong to the period that contains their time. Lua twin: late-units.lua.
//
// The counts, which limit the key, have their own rules for such units. So call measureCounts(), change the counts, and
// then call correctPeriods(). That undoes any effect of the late units on the current periods.

import { MINUTE_US } from "../../../platform/time-units.ts";
import type { CompiledLimit } from "../../dispatch.ts";
import type { KeySpans } from "../../spans.ts";
import { type KeyMetadata, metadataOf } from "../../state/metadata.ts";
import type { Receipt } from "../../state/receipts.ts";
import { mapLimits, type State } from "../../state/state.ts";
import { startOfCount } from "../../window-count.ts";
import type { CalendarWindowLimit } from "../arithmetic.ts";
import { type CalendarPeriod, WINDOW_END, WINDOW_START } from "../calendar.ts";
import { ownUnitsOf } from "../window-state.ts";
import { addPeriod, type PeriodRecord, periodOfRule, type StoredPeriod } from "./record.ts";
import { keepsPeriods } from "./retention.ts";
import { listWindows, recordOf, startOfPeriod, type Window, withRecord } from "./windows.ts";

export interface LateUnits {
  /** Below 0 for a refund. */
  readonly units: number;
  /** When they were served, in microseconds. */
  readonly at: number;
  /** A node sums its units for each length of period apart, because a month's sum has no days. */
  readonly period?: CalendarPeriod;
}

export interface Correction {
  readonly late: readonly LateUnits[];
  /** The result of measureCounts(). */
  readonly before: readonly number[];
  /** Whether the store has counted the units before, so that a period without a record has none to give back. */
  readonly isGivenBack?: boolean;
}

/** A call may be this long on its way to the store, which makes its units seem later than they were. */
const MAX_DELAY_US = 5 * MINUTE_US;

/** Returns the first limit of each length of period, with its index. */
export function listPeriodLengths(limits: readonly CompiledLimit[]) {
  const windows = limits.flatMap((limit, index) => (keepsPeriods(limit) ? { limit, index } : []));
  return windows.filter(
    ({ limit }, position) =>
      windows.findIndex((other) => other.limit.period === limit.period) === position,
  );
}

/** Returns the units of the spans that a node has served. They must be on the store's clock. */
export function listServedUnits(limits: readonly CompiledLimit[], spans: KeySpans): LateUnits[] {
  return listPeriodLengths(limits).flatMap(({ limit, index }) =>
    spans[index]!.flatMap(({ units, until, at }) => {
      if (at === undefined || units === 0) return [];
      return { units, at: Math.min(at, findLastInstant(limit, until)), period: limit.period };
    }),
  );
}

/** Returns the late units of a node's refund. It names an instant for each limit that keeps its periods. */
export function listRefundedUnits(limits: readonly CompiledLimit[], receipt: Receipt): LateUnits[] {
  return listPeriodLengths(limits)
    .filter(({ index }) => Number.isFinite(receipt.marks[index]))
    .map(({ limit, index }) => {
      return { units: -receipt.units[index]!, at: receipt.marks[index]!, period: limit.period };
    });
}

/** Returns the last instant of the window with which a span ends; Infinity if it ends with none of this calendar. */
export function findLastInstant({ calendar }: CalendarWindowLimit, until: number): number {
  const end = calendar.boundariesAround(until - MAX_DELAY_US)[WINDOW_END]!;
  const endsWithWindow = Math.abs(until - end) < MAX_DELAY_US;
  return endsWithWindow ? end - 1 : Number.POSITIVE_INFINITY;
}

/** Returns the own units of each limit; undefined if late units cannot concern any period of the key. */
export function measureCounts(
  limits: readonly CompiledLimit[],
  keyState: State,
): number[] | undefined {
  if (!limits.some(keepsPeriods) && metadataOf(keyState).inactiveUntil === 0) return undefined;
  return mapLimits(limits, keyState, (limit, state) =>
    keepsPeriods(limit) ? ownUnitsOf(state) : 0,
  );
}

/** Returns the key's new metadata. Its state must be advanced. */
export function correctPeriods(
  limits: readonly CompiledLimit[],
  keyState: State,
  { late, before, isGivenBack }: Correction,
): KeyMetadata {
  const record = recordOf(keyState);
  const isOfNoClosedPeriod = ({ at }: LateUnits) => record.closed.every(({ end }) => end <= at);
  if (isGivenBack && late.every(isOfNoClosedPeriod)) return metadataOf(keyState);

  const windows = listWindows(limits, keyState, record.open);
  const currentUnits = windows.map(() => 0);
  const hasLateUnits = windows.map(() => false);

  for (const { units, at, period: length } of late) {
    const concerns = (other: CalendarPeriod) => length === undefined || other === length;
    const containing = record.closed.filter((period) => contains(period, at, keyState.now));
    for (const period of containing) {
      if (concerns(findCountingLength(period, windows))) period.used += units;
    }

    for (const [position, window] of windows.entries()) {
      if (!concerns(window.limit.period)) continue;

      const isRecorded = containing.some((period) => standsFor(period, window));
      const isInWindow = at >= startOfCount(window.state);
      if (at >= startOfPeriod(window) || (isInWindow && !isRecorded)) {
        currentUnits[position]! += units;
        continue;
      }

      hasLateUnits[position] = true;
      if (!isRecorded && !isGivenBack) addPeriod(record, createPeriod(record, window, units, at));
    }
  }

  for (const [position, window] of windows.entries()) {
    if (!hasLateUnits[position]) continue;

    const { state, open } = window;
    const excess = ownUnitsOf(state) - before[state.index]! - currentUnits[position]!;
    window.open = { since: open.since, recorded: open.recorded + excess };
  }
  return withRecord(keyState, record, windows);
}

/** The period of a former limit may have a length that the key no longer has. It then gets the first limit's units. */
function findCountingLength({ rule }: StoredPeriod, windows: readonly Window[]): CalendarPeriod {
  const own = periodOfRule(rule);
  const isPresent = windows.some(({ limit }) => limit.period === own);
  return isPresent ? own : (windows[0]?.limit.period ?? own);
}

export function contains({ start, end }: StoredPeriod, at: number, now: number): boolean {
  return start > 0 && start <= at && at < end && end <= now;
}

/** Whether a period has counted in the place of a limit: it has the same length, or other limits have closed it. */
export function standsFor({ rule, closedBy }: StoredPeriod, { limit }: Window): boolean {
  return periodOfRule(rule) === limit.period || closedBy === "change";
}

/** Returns a period for units in a window that the store has not seen. It leaves out the times of other periods. */
export function createPeriod(
  { closed }: PeriodRecord,
  window: Window,
  used: number,
  at: number,
): StoredPeriod {
  const { limit, terms } = window;
  const boundaries = limit.calendar.boundariesAround(at);
  let start = boundaries[WINDOW_START]!;
  let end = boundaries[WINDOW_END]!;
  for (const other of closed.filter((period) => standsFor(period, window))) {
    if (other.end <= at) start = Math.max(start, other.end);
    if (other.start > at) end = Math.min(end, other.start);
  }
  return { ...terms, rule: limit.rule, start, end, used, closedBy: "end" };
}
