// The state on which all algorithms work: a view of one key's numbers at one instant.

import type { LimitBase } from "../limit-base.ts";
import type { EntryLog } from "./entry-log.ts";
import type { Permits } from "./permits.ts";

/** By limit: the entries of a log, or the permits held. Undefined for limits whose state is plain numbers. */
export type KeyEntries = (EntryLog | Permits | undefined)[];

/** The state of one limit of a key. That of the first limit also stands for the whole key: the others follow it. */
export interface State {
  /** The limit's numbers begin at `numbers[at]`. The file of each algorithm explains them. */
  readonly numbers: Float64Array;
  readonly at: number;
  /** In whole microseconds. Call advance() before any other operation, to bring the numbers to this instant. */
  readonly now: number;
  /** The limit's entries are `entries[index]`. Undefined if no limit has any. */
  readonly entries: KeyEntries | undefined;
  readonly index: number;
  /** Only in the state of a whole key in memory, and only if it has any. See metadataOf(). */
  readonly metadata?: object | undefined;
}

/** Returns the state of a key that has `numbers` for itself. */
export function createState(numbers: Float64Array, now: number, entries?: KeyEntries): State {
  return { numbers, at: 0, now, entries, index: 0 };
}

const BLOCK_NUMBERS = 1_024;
let block = new Float64Array(0);
let used = 0;

/** Returns a state of zeros for brief use. Such states share blocks, because a Float64Array is slow to create. */
export function briefState(width: number, now: number, entries?: KeyEntries): State {
  if (used + width > block.length) {
    block = new Float64Array(BLOCK_NUMBERS);
    used = 0;
  }
  used += width;
  return { numbers: block, at: used - width, now, entries, index: 0 };
}

/** Returns how many numbers a key has under these limits. */
export function widthOf(limits: readonly LimitBase[]): number {
  let sum = 0;
  for (const { width } of limits) sum += width;
  return sum;
}

/** Returns the state of `limits[index]`, from the state of the key. */
export function stateOfLimit(limits: readonly LimitBase[], keyState: State, index: number): State {
  if (index === 0) return keyState;
  let { at } = keyState;
  for (let before = 0; before < index; before += 1) at += limits[before]!.width;
  return { numbers: keyState.numbers, at, now: keyState.now, entries: keyState.entries, index };
}

/** Returns the results of `visit` for each limit of a key. */
export function mapLimits<Limit extends LimitBase, Result>(
  limits: readonly Limit[],
  keyState: State,
  visit: (limit: Limit, state: State) => Result,
): Result[] {
  const results = new Array<Result>(limits.length);
  for (let index = 0; index < limits.length; index += 1)
    results[index] = visit(limits[index]!, stateOfLimit(limits, keyState, index));
  return results;
}

/** Returns an instant in ISO 8601 and UTC, rounded up to a millisecond. */
export function formatInstant(us: number): string {
  return new Date(Math.ceil(us / 1_000)).toISOString();
}
