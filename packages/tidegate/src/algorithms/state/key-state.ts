// Operations on all limits of a policy for one key, of any algorithm: take, give back, charge, and hold permits.
// decide.ts is a shorter path for plain limits. Lua twin: lua/key-state.lua.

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
import type { EntryLog } from "./entry-log.ts";
import { metadataOf, stateOfCount } from "./metadata.ts";
import type { PermitHeld } from "./permits.ts";
import { addRefund, instantOf, positionOf, positionTaken, type Refunds } from "./refunds.ts";
import { briefState, createState, mapLimits, type State, stateOfLimit, widthOf } from "./state.ts";

/** Creates the state of an unused key. */
export function freshState(limits: readonly CompiledLimit[], now: number): State {
  const numbers = new Float64Array(widthOf(limits));
  return createState(numbers, now, freshEntries(limits));
}

/** Creates the logs and permits of an unused key; undefined if its limits have none. */
export function freshEntries(limits: readonly CompiledLimit[]): State["entries"] {
  return limits.some(hasEntries) ? limits.map(createEntries) : undefined;
}

/** Returns a copy of a key's state for a peek: `peek` may advance it, and the key stays as it is. */
export function viewOf(limits: readonly CompiledLimit[], keyState: State): State {
  const width = widthOf(limits);
  const entries =
    keyState.entries &&
    mapLimits(limits, keyState, (limit, state) => {
      if (isPermits(limit)) return viewOfPermits(state);
      return (keyState.entries![state.index] as EntryLog | undefined)?.view();
    });
  const view = briefState(width, keyState.now, entries);
  for (let index = 0; index < width; index += 1)
    view.numbers[view.at + index] = keyState.numbers[keyState.at + index]!;
  return keyState.metadata === undefined ? view : { ...view, metadata: keyState.metadata };
}

/** A mark that stands for the units taken last. */
export const TAKEN_LAST = Number.POSITIVE_INFINITY;

/** The units that a request took from each limit, so that exactly these can be given back. */
export interface Receipt {
  readonly cost: number;
  /** By limit: the cost, or fewer units if a soft bucket had no more. */
  readonly units: readonly number[];
  /** By limit: the mark that identifies its units. See markOf(). */
  readonly marks: readonly number[];
  /** Only if a reservation holds the units: the `at` of its hold. */
  readonly holdAt?: number | undefined;
  /** Whether the local fallback took the units, so that they must go back there. */
  readonly isFallback?: boolean;
}

/**
 * Takes `cost` units after a `peek` that allowed them.
 * @param refunds by limit, recorded by giveBack() so far.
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
    units[index] = ownUnits(limit, state, cost);
    if (limit.soft) charge(limit, state, units[index]!);
    else if (cost > 0) take(limit, state, cost, permit);
    const given = limit.algorithm === "token-bucket" ? refunds?.[index] : undefined;
    const mark = markOf(limit, state);
    marks[index] = given === undefined ? mark - movedOf(state) : positionTaken(given, mark);
  }
  return { cost, units, marks };
}

/** Returns the units to take from a limit: a soft bucket gives no more than it has left. */
function ownUnits(limit: CompiledLimit, state: State, units: number): number {
  return limit.soft && isBucket(limit) ? Math.min(units, remainingOf(limit, state)) : units;
}

/** Returns how far the entries of a log have moved with the wall clock; 0 for other limits. */
function movedOf({ entries, index }: State): number {
  return (entries?.[index] as EntryLog | undefined)?.movedUs ?? 0;
}

/** Units to give back. */
export interface Returned {
  /** Whether another part of their list was denied, so that the request never ran. */
  readonly isUndone?: boolean;
  readonly units: number;
  /** When they were taken, in microseconds. Identifies them without a receipt; Infinity: the units taken last. */
  readonly takenAt: number;
  readonly receipt?: Receipt | undefined;
}

/** @param refunds by limit, the record of all units given back while receipts can be used. This call adds to it. */
export function giveBack(
  limits: readonly CompiledLimit[],
  keyState: State,
  { units, takenAt, receipt, isUndone }: Returned,
  refunds?: readonly Refunds[],
): void {
  mapLimits(limits, keyState, (limit, state) => {
    const { index, now } = state;
    // `cost` - `units` stay taken, also from a soft bucket that had fewer than `cost` units.
    const ownUnits = receipt === undefined ? units : receipt.units[index]! - receipt.cost + units;
    const mark = receipt?.marks[index];
    advance(limit, state);
    if (ownUnits <= 0) return;
    // No later request has received a delay that rests on the last slot.
    if (
      isUndone &&
      limit.algorithm === "leaky-bucket" &&
      limit.wholeUs > 0 &&
      mark === markOf(limit, state)
    )
      giveTokenBucket(limit, state, ownUnits, mark);
    const given = limit.algorithm === "token-bucket" ? refunds?.[index] : undefined;
    if (given === undefined) {
      give(limit, state, ownUnits, mark === undefined ? takenAt : mark + movedOf(state));
      return;
    }
    const last = positionOf(given, Math.max(markOf(limit, state), now));
    const size = give(
      limit,
      state,
      ownUnits,
      mark === undefined ? takenAt : instantOf(given, mark),
    );
    // No receipt lies behind the units taken last, so their refund moves none. Most keys then never get a refund.
    // Units that return within a microsecond can have the same mark as later ones.
    const isLast =
      mark === last && isBucket(limit) && limit.wholeUs > 0 && given.positions.length === 0;
    // A receipt may cover some of the units taken last. With the refund placed before them, they return earlier too.
    const position = mark === undefined || mark === TAKEN_LAST ? last - size : mark;
    if (!isLast) addRefund(given, position, size, now);
  });
}

/** Takes `units` even if they are not available. See charge(). */
export function chargeTo(limits: readonly CompiledLimit[], keyState: State, units: number): void {
  mapLimits(limits, keyState, (limit, state) => {
    advance(limit, state);
    charge(limit, state, ownUnits(limit, state, units));
  });
}

/** Returns a permit, with its first expiry if several limits hold it; undefined if none does. */
export function findPermit(
  limits: readonly CompiledLimit[],
  keyState: State,
  id: string,
): PermitHeld | undefined {
  const held = mapPermits(limits, keyState, (_limit, state) => permitsOf(state).find(id));
  return held.filter((permit) => permit !== undefined).sort((a, b) => a.expiresAt - b.expiresAt)[0];
}

/** Releases a permit, also from inactive limits. Returns false if it is not held. */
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
  return mapPermits(limits, keyState, (limit, state) =>
    extendConcurrency(limit, state, id),
  ).includes(true);
}

/** Advances and visits the concurrency limits of a key. */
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
