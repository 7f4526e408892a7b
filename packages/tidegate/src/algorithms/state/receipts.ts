// Takes units from all limits of a key, and gives them back later. Lua twins: lua/return-units.lua, lua/receipts.lua.
//
// takeFrom() returns a receipt. With it, giveBack() frees exactly these units, and none that a later request has taken.
// For example, a refund at 12:01 of units taken at 12:00 must not lower the count of the new minute. So a receipt has a
// "mark" for each limit: the instant by which that limit finds the units again, here the start of their window.
//
// Two kinds of instants can move before the refund, so their marks leave those moves out:
// - The entries of a sliding log or window move when the wall clock is stepped.
// - The units of a token bucket return earlier when another request is refunded. bucket-refunds.ts handles that.
//
// A `keyState` has the numbers of all limits of a key. A soft limit flags an excess instead of denying it.

import { advance, type CompiledLimit, charge, give, markOf, take } from "../dispatch.ts";
import { chargeSpans, giveSpans, type KeySpans } from "../spans.ts";
import { fullAtOf } from "../token-bucket/bucket-state.ts";
import { refundAtPosition, refundIfLastInQueue, refundLastUnits } from "./bucket-refunds.ts";
import type { EntryLog } from "./entry-log.ts";
import { unitsToTake } from "./key-state.ts";
import { type Refunds, recordTake } from "./refunds.ts";
import { mapLimits, type State, stateOfLimit } from "./state.ts";

/** The units that a request took from each limit, so that exactly these can be given back. */
export interface Receipt {
  readonly cost: number;
  /** By limit: the cost, or fewer units if a soft bucket had no more. */
  readonly units: readonly number[];
  /** By limit: the mark that identifies its units. */
  readonly marks: readonly number[];
  /** Only for a refund from a backlog. By limit: if it is sliding, spans on the store's clock replace its mark. */
  readonly spans?: KeySpans;
  /** Only if a reservation holds the units: the start of the period in which they were taken (KeyHold.at). */
  readonly holdAt?: number | undefined;
  /** Whether the units were taken in local memory while the store was down, so that they must go back there. */
  readonly isFallback?: boolean;
}

/** Replaces a mark that is unknown. Every algorithm then gives back the units that were taken last. */
export const TAKEN_LAST = Number.POSITIVE_INFINITY;

/**
 * Takes `cost` units from each limit, after a `peek` that allowed them.
 * @param refunds by limit, the record of units given back so far. Without it, a token bucket's mark is a plain instant.
 */
export function takeFrom(
  limits: readonly CompiledLimit[],
  keyState: State,
  { cost, permit }: { readonly cost: number; readonly permit?: string },
  refunds?: readonly Refunds[],
): Receipt {
  const units = new Array<number>(limits.length);
  const marks = new Array<number>(limits.length);
  for (let index = 0; index < limits.length; index += 1) {
    const limit = limits[index]!;
    const state = stateOfLimit(limits, keyState, index);
    const taken = unitsToTake(limit, state, cost);
    if (limit.soft) {
      charge(limit, state, taken);
    } else if (cost > 0) {
      take(limit, state, cost, permit);
    }
    units[index] = taken;
    marks[index] = issueMark(limit, state, refunds?.[index]);
  }
  return { cost, units, marks };
}

/** Like takeFrom(), for units that were served earlier. Each limit takes those that still count, even beyond it. */
export function takeSpansFrom(
  limits: readonly CompiledLimit[],
  keyState: State,
  {
    cost,
    spans,
    stopsAtLimit,
  }: { cost: number; spans: KeySpans; stopsAtLimit?: boolean | undefined },
  refunds?: readonly Refunds[],
): Receipt {
  const units = mapLimits(limits, keyState, (limit, state) =>
    chargeSpans(limit, state, spans[state.index]!, stopsAtLimit),
  );
  const marks = mapLimits(limits, keyState, (limit, state) =>
    issueMark(limit, state, refunds?.[state.index]),
  );
  return { cost, units, marks };
}

/** Returns the mark of the units just taken, in a form that stays valid after refunds and steps of the clock. */
function issueMark(limit: CompiledLimit, state: State, refunds: Refunds | undefined): number {
  if (limit.algorithm === "token-bucket" && refunds !== undefined) {
    return recordTake(refunds, fullAtOf(state));
  }
  return markOf(limit, state) - clockShiftOf(state);
}

/** Returns how far the entries of a log or window have moved with the wall clock; 0 for other limits. */
export function clockShiftOf({ entries, index }: State): number {
  return (entries?.[index] as EntryLog | undefined)?.movedUs ?? 0;
}

/** Units to give back. */
export interface Returned {
  readonly units: number;
  readonly receipt?: Receipt | undefined;
  /** Identifies the units if there is no receipt: when they were taken, in microseconds, or TAKEN_LAST. */
  readonly takenAt: number;
  /** Whether this is a rollback: the request never ran, because another request of its list was denied. */
  readonly isUndone?: boolean;
  /** Whether they stand for a reset in an outage, so that their period must keep them. */
  readonly isReset?: boolean | undefined;
}

/**
 * Gives units back to each limit, except for those that have returned by themselves.
 * @param refunds by limit, the record of all units given back while receipts can be used. This call adds to it.
 */
export function giveBack(
  limits: readonly CompiledLimit[],
  keyState: State,
  returned: Returned,
  refunds?: readonly Refunds[],
): void {
  for (let index = 0; index < limits.length; index += 1) {
    const limit = limits[index]!;
    const state = stateOfLimit(limits, keyState, index);
    advance(limit, state);

    const units = unitsToGive(returned, index);
    if (units <= 0) continue;

    const { receipt, takenAt, isUndone } = returned;
    const spans = receipt?.spans?.[index];
    if (receipt === undefined) {
      giveByTime(limit, state, units, takenAt, refunds?.[index]);
    } else if (spans?.length) {
      giveSpans(limit, state, spans);
    } else if (limit.algorithm !== "leaky-bucket") {
      giveByMark(limit, state, units, receipt.marks[index]!, refunds?.[index]);
    } else if (isUndone) {
      refundIfLastInQueue(limit, state, units, receipt.marks[index]!);
    }
  }
}

/** If 3 units of a cost of 10 are given back, 7 stay taken. So a soft bucket that had only 8 gets 1 back. */
function unitsToGive({ units, receipt }: Returned, limitIndex: number): number {
  if (receipt === undefined) return units;

  const stillTaken = receipt.cost - units;
  return receipt.units[limitIndex]! - stillTaken;
}

/** Gives back units without a receipt. A token bucket cannot tell whose they are, so it frees the last ones. */
function giveByTime(
  limit: CompiledLimit,
  state: State,
  units: number,
  takenAt: number,
  refunds: Refunds | undefined,
): void {
  if (limit.algorithm === "token-bucket" && refunds !== undefined) {
    refundLastUnits(limit, state, units, takenAt, refunds);
  } else {
    give(limit, state, units, takenAt);
  }
}

/** Gives back the units for which issueMark() has returned `mark`. */
function giveByMark(
  limit: CompiledLimit,
  state: State,
  units: number,
  mark: number,
  refunds: Refunds | undefined,
): void {
  const usesPositions = limit.algorithm === "token-bucket" && refunds !== undefined;
  if (!usesPositions) {
    give(limit, state, units, mark + clockShiftOf(state));
  } else if (mark === TAKEN_LAST) {
    refundLastUnits(limit, state, units, TAKEN_LAST, refunds);
  } else {
    refundAtPosition(limit, state, units, mark, refunds);
  }
}
