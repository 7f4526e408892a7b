// Operations on all limits of one key at once, whatever their algorithms: take units, give them back, charge them, and
// find, extend or release a permit. For a plain check, decide.ts is a shorter path. Lua twin: lua/key-state.lua.
//
// takeFrom() returns a receipt with a "mark" for each limit: a number that identifies the units taken, such as the
// start of their window. With it, giveBack() frees exactly these units, and none that a later request has taken.

import {
  extendConcurrency,
  permitsOf,
  releaseConcurrency,
  viewOfPermits,
} from "../concurrency/arithmetic.ts";
import {
  advance,
  type CompiledLimit,
  charge,
  createEntries,
  give,
  hasEntries,
  isBucket,
  isPermits,
  markOf,
  remainingOf,
  take,
} from "../dispatch.ts";
import { giveTokenBucket } from "../token-bucket/arithmetic.ts";
import type { BucketLimit } from "../token-bucket/bucket-limit.ts";
import type { EntryLog } from "./entry-log.ts";
import { metadataOf, stateOfCount } from "./metadata.ts";
import type { PermitHeld } from "./permits.ts";
import { addRefund, instantOf, positionOf, positionTaken, type Refunds } from "./refunds.ts";
import {
  briefState,
  createState,
  type KeyEntries,
  mapLimits,
  type State,
  stateOfLimit,
  widthOf,
} from "./state.ts";

/** Creates the state of an unused key. */
export function freshState(limits: readonly CompiledLimit[], now: number): State {
  const numbers = new Float64Array(widthOf(limits));
  return createState(numbers, now, freshEntries(limits));
}

/** Creates the logs and permits of an unused key; undefined if its limits have none. */
export function freshEntries(limits: readonly CompiledLimit[]): State["entries"] {
  return limits.some(hasEntries) ? limits.map(createEntries) : undefined;
}

/** Returns a short-lived copy of a key's state for a dry run. Advancing it leaves the key as it is. */
export function viewOf(limits: readonly CompiledLimit[], keyState: State): State {
  const width = widthOf(limits);
  const entries =
    keyState.entries === undefined ? undefined : mapLimits(limits, keyState, viewOfEntries);

  const view = briefState(width, keyState.now, entries);
  for (let index = 0; index < width; index += 1) {
    view.numbers[view.at + index] = keyState.numbers[keyState.at + index]!;
  }
  return keyState.metadata === undefined ? view : { ...view, metadata: keyState.metadata };
}

function viewOfEntries(limit: CompiledLimit, state: State): KeyEntries[number] {
  if (isPermits(limit)) return viewOfPermits(state);
  return (state.entries?.[state.index] as EntryLog | undefined)?.view();
}

/** A mark that stands for the units taken last. */
export const TAKEN_LAST = Number.POSITIVE_INFINITY;

/** The units that a request took from each limit, so that exactly these can be given back. */
export interface Receipt {
  readonly cost: number;
  /** By limit: the cost, or fewer units if a soft bucket had no more. */
  readonly units: readonly number[];
  /** By limit: the mark that identifies its units. */
  readonly marks: readonly number[];
  /** Only if a reservation holds the units: the `at` of its KeyHold. */
  readonly holdAt?: number | undefined;
  /** Whether the units were taken in local memory while the store was down, so that they must go back there. */
  readonly isFallback?: boolean;
}

/**
 * Takes `cost` units from each limit, after a `peek` that allowed them.
 * @param refunds by limit, the record of units given back so far. A token bucket needs it for its mark.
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

    // The mark must stay valid if a refund moves the units of a bucket, or a step of the clock the entries of a log.
    const mark = markOf(limit, state);
    const ownRefunds = limit.algorithm === "token-bucket" ? refunds?.[index] : undefined;
    marks[index] =
      ownRefunds === undefined ? mark - clockShiftOf(state) : positionTaken(ownRefunds, mark);
  }
  return { cost, units, marks };
}

/** A soft limit allows any cost, but a soft bucket gives no more units than it has left. */
function unitsToTake(limit: CompiledLimit, state: State, units: number): number {
  return limit.soft && isBucket(limit) ? Math.min(units, remainingOf(limit, state)) : units;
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
  const { receipt, takenAt, isUndone } = returned;
  for (let index = 0; index < limits.length; index += 1) {
    const limit = limits[index]!;
    const state = stateOfLimit(limits, keyState, index);
    advance(limit, state);

    const units = unitsToGive(returned, index);
    if (units <= 0) continue;

    const mark = receipt?.marks[index];
    const ownRefunds = refunds?.[index];
    if (limit.algorithm === "token-bucket" && ownRefunds !== undefined) {
      refundTokenBucket(limit, state, { units, mark, takenAt }, ownRefunds);
    } else if (limit.algorithm === "leaky-bucket") {
      // Later requests have received delays that rest on these units. Only a rollback of the last slot is harmless.
      const isLastSlot = hasUniqueMarks(limit) && mark === markOf(limit, state);
      if (isUndone && isLastSlot) giveTokenBucket(limit, state, units, mark);
    } else {
      give(limit, state, units, mark === undefined ? takenAt : mark + clockShiftOf(state));
    }
  }
}

/** If 3 units of a cost of 10 are given back, 7 stay taken. So a soft bucket that had only 8 gets 1 back. */
function unitsToGive({ units, receipt }: Returned, index: number): number {
  return receipt === undefined ? units : receipt.units[index]! - receipt.cost + units;
}

/** Gives units back to a token bucket, and records the refund. A mark is a position here; see refunds.ts. */
function refundTokenBucket(
  limit: CompiledLimit & BucketLimit,
  state: State,
  { units, mark, takenAt }: { units: number; mark: number | undefined; takenAt: number },
  refunds: Refunds,
): void {
  const lastPosition = positionOf(refunds, Math.max(markOf(limit, state), state.now));
  const returnedBy = mark === undefined ? takenAt : instantOf(refunds, mark);
  const sizeUs = giveTokenBucket(limit, state, units, returnedBy);

  // No receipt lies behind the units taken last, so their refund needs no record. Most keys then never get one.
  const isLast = mark === lastPosition && hasUniqueMarks(limit);
  if (isLast && refunds.positions.length === 0) return;

  // Without an exact mark, the units taken last were given back, and other receipts may cover some of them. With the
  // refund placed before these units, those receipts return earlier too.
  const hasExactMark = mark !== undefined && mark !== TAKEN_LAST;
  addRefund(refunds, hasExactMark ? mark : lastPosition - sizeUs, sizeUs, state.now);
}

/** Marks are whole microseconds. If a unit returns in less, the units of different requests can have the same mark. */
function hasUniqueMarks(limit: BucketLimit): boolean {
  return limit.wholeUs > 0;
}

/** Takes `units` from each limit, even if they are not available. */
export function chargeTo(limits: readonly CompiledLimit[], keyState: State, units: number): void {
  mapLimits(limits, keyState, (limit, state) => {
    advance(limit, state);
    charge(limit, state, unitsToTake(limit, state, units));
  });
}

/** Returns a permit, with its first expiry if several limits hold it; undefined if none does. */
export function findPermit(
  limits: readonly CompiledLimit[],
  keyState: State,
  id: string,
): PermitHeld | undefined {
  const found = mapPermits(limits, keyState, (_limit, state) => permitsOf(state).find(id));
  const held = found.filter((permit) => permit !== undefined);
  return held.sort((a, b) => a.expiresAt - b.expiresAt)[0];
}

/** Releases a permit, also from limits that no longer apply to the key. Returns false if it is not held. */
export function releasePermit(
  limits: readonly CompiledLimit[],
  keyState: State,
  id: string,
): boolean {
  const release = (_: CompiledLimit, state: State) => releaseConcurrency(state, id);
  const released = mapPermits(limits, keyState, release);
  for (const count of metadataOf(keyState).inactive) {
    released.push(...mapPermits([count.limit], stateOfCount(count, keyState.now), release));
  }
  return released.includes(true);
}

/** Restarts the ttl of a permit. Returns false if it is not held. */
export function extendPermit(
  limits: readonly CompiledLimit[],
  keyState: State,
  id: string,
): boolean {
  const extend = (limit: CompiledLimit, state: State) => extendConcurrency(limit, state, id);
  return mapPermits(limits, keyState, extend).includes(true);
}

/** Advances and visits the concurrency limits of a key. The result is undefined for its other limits. */
function mapPermits<Result>(
  limits: readonly CompiledLimit[],
  keyState: State,
  visit: (limit: CompiledLimit, state: State) => Result,
): (Result | undefined)[] {
  return mapLimits(limits, keyState, (limit, state) => {
    if (!isPermits(limit)) return undefined;
    advance(limit, state);
    return visit(limit, state);
  });
}
