// Takes units from all limits of a key, and gives them back later. Lua twins: lua/return-units.lua, lua/receipts.lua.
//
// takeFrom() returns a receipt. With it, giveBack() frees exactly these units, and none that a later request has taken.
// For example, a refund at 12:01 of units taken at 12:00 must not lower the count of the new minute. So a receipt has a
// "mark" for each limit: one number that identifies its units. Its meaning depends on the algorithm:
//
//   any window     the start of the window
//   sliding log    the time of the entry, without the steps of the wall clock that the log has followed
//   leaky bucket   the instant at which the queue is empty again
//   token bucket   the instant at which the bucket is full again, as a "position" that refunds do not move (refunds.ts)
//
// A `keyState` has the numbers of all limits of a key. A soft limit flags an excess instead of denying it.

import { movedMark } from "../calendar-window/earlier-units.ts";
import { hasSamePace, keptCounts } from "../compare-limits.ts";
import { advance, type CompiledLimit, charge, give, markOf, take } from "../dispatch.ts";
import { fullAtOf, giveTokenBucket } from "../token-bucket/arithmetic.ts";
import type { BucketLimit } from "../token-bucket/bucket-limit.ts";
import type { EntryLog } from "./entry-log.ts";
import { unitsToTake } from "./key-state.ts";
import { addRefund, instantOf, positionOf, type Refunds, recordTake } from "./refunds.ts";
import { type State, stateOfLimit } from "./state.ts";

/** The units that a request took from each limit, so that exactly these can be given back. */
export interface Receipt {
  readonly cost: number;
  /** By limit: the cost, or fewer units if a soft bucket had no more. */
  readonly units: readonly number[];
  /** By limit: the mark that identifies its units. */
  readonly marks: readonly number[];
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

/** Returns the mark of the units just taken, in a form that stays valid after refunds and steps of the clock. */
function issueMark(limit: CompiledLimit, state: State, refunds: Refunds | undefined): number {
  if (limit.algorithm === "token-bucket" && refunds !== undefined) {
    return recordTake(refunds, fullAtOf(state));
  }
  return markOf(limit, state) - clockShiftOf(state);
}

/** Returns how far the entries of a log have moved with the wall clock; 0 for other limits. */
function clockShiftOf({ entries, index }: State): number {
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

    const { receipt } = returned;
    if (receipt === undefined) {
      giveWithoutReceipt(limit, state, returned, refunds?.[index]);
      continue;
    }

    // If 3 units of a cost of 10 are given back, 7 stay taken. So a soft bucket that had only 8 gets 1 back.
    const stillTaken = receipt.cost - returned.units;
    const units = receipt.units[index]! - stillTaken;
    if (units <= 0) continue;

    const mark = receipt.marks[index]!;
    if (limit.algorithm !== "leaky-bucket") {
      giveByMark(limit, state, units, mark, refunds?.[index]);
    } else if (returned.isUndone) {
      giveIfLastInQueue(limit, state, units, mark);
    }
  }
}

function giveWithoutReceipt(
  limit: CompiledLimit,
  state: State,
  { units, takenAt }: Returned,
  refunds: Refunds | undefined,
): void {
  if (units <= 0) return;

  if (limit.algorithm === "token-bucket" && refunds !== undefined) {
    refundLastUnits(limit, state, units, takenAt, refunds);
  } else {
    give(limit, state, units, takenAt);
  }
}

/** The counterpart of issueMark(). */
function giveByMark(
  limit: CompiledLimit,
  state: State,
  units: number,
  mark: number,
  refunds: Refunds | undefined,
): void {
  if (limit.algorithm !== "token-bucket" || refunds === undefined) {
    give(limit, state, units, mark + clockShiftOf(state));
  } else if (mark === TAKEN_LAST) {
    refundLastUnits(limit, state, units, TAKEN_LAST, refunds);
  } else {
    refundAtPosition(limit, state, units, mark, refunds);
  }
}

/** A leaky bucket takes units back only if no later request has received a delay that rests on them. */
function giveIfLastInQueue(limit: BucketLimit, state: State, units: number, mark: number): void {
  const isLastInQueue = hasUniqueMarks(limit) && mark === fullAtOf(state);
  if (isLastInQueue) giveTokenBucket(limit, state, units, mark);
}

/** Gives the units at a position back to a token bucket, and records that those behind them return earlier. */
function refundAtPosition(
  limit: BucketLimit,
  state: State,
  units: number,
  position: number,
  refunds: Refunds,
): void {
  const isLast = position === lastPositionOf(state, refunds) && hasUniqueMarks(limit);
  const sizeUs = giveTokenBucket(limit, state, units, instantOf(refunds, position));

  // No receipt lies behind the units taken last, so their refund needs no record. Most keys then never get one.
  if (isLast && refunds.positions.length === 0) return;
  addRefund(refunds, position, sizeUs, state.now);
}

/** Gives the units taken last back to a token bucket, but at most as many as return by the instant `returnedBy`. */
function refundLastUnits(
  limit: BucketLimit,
  state: State,
  units: number,
  returnedBy: number,
  refunds: Refunds,
): void {
  const lastPosition = lastPositionOf(state, refunds);
  const sizeUs = giveTokenBucket(limit, state, units, returnedBy);

  // Other receipts may cover some of these units. With the refund placed before the units, those return earlier too.
  addRefund(refunds, lastPosition - sizeUs, sizeUs, state.now);
}

/** Returns the position of the units taken last. */
function lastPositionOf(state: State, refunds: Refunds): number {
  return positionOf(refunds, Math.max(fullAtOf(state), state.now));
}

/** Marks are whole microseconds. If a unit returns in less, the units of different requests can have the same mark. */
function hasUniqueMarks(limit: BucketLimit): boolean {
  return limit.wholeUs > 0;
}

/** Converts a receipt from the limits `before` to `after`. Only a limit that has kept its count gets units back. */
export function carryReceipt(
  before: readonly CompiledLimit[],
  { cost, units, marks }: Receipt,
  after: readonly CompiledLimit[],
): Receipt {
  // By limit of `after`: the index in `before` whose count it keeps, or -1.
  const kept = keptCounts(before, after);
  return {
    cost,
    units: kept.map((from) => units[from] ?? 0),
    marks: kept.map((from, index) =>
      from < 0 ? 0 : carryMark(before[from]!, marks[from]!, after[index]!),
    ),
  };
}

function carryMark(old: CompiledLimit, mark: number, limit: CompiledLimit): number {
  // The mark of a bucket is the instant by which its units return, so it is void at another rate.
  if (!hasSamePace(old, limit)) return TAKEN_LAST;

  const isMovedCalendar = limit.algorithm === "calendar-window" && old.rule !== limit.rule;
  return isMovedCalendar ? movedMark(mark) : mark;
}
