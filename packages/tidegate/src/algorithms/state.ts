// The state on which all algorithms work: a view of one key's numbers at one instant.

import type { EntryLog } from "./entry-log.ts";
import type { LimitBase } from "./limit-base.ts";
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
  /** Only in the state of a whole key in memory, and only if it has any. See extrasOf(). */
  readonly extras?: object | undefined;
}

/** Returns the state of a key that has `numbers` for itself. */
export function createState(numbers: Float64Array, now: number, entries?: KeyEntries): State {
  return { numbers, at: 0, now, entries, index: 0 };
}

/** Returns the state of `limits[index]`, from the state of the key. */
export function stateOfLimit(limits: readonly LimitBase[], key: State, index: number): State {
  let { at } = key;
  for (let before = 0; before < index; before += 1) at += limits[before]!.width;
  return { numbers: key.numbers, at, now: key.now, entries: key.entries, index };
}

/** Returns the results of `visit` for each limit of a key. */
export function mapLimits<Limit extends LimitBase, Result>(
  limits: readonly Limit[],
  key: State,
  visit: (limit: Limit, state: State) => Result,
): Result[] {
  return limits.map((limit, index) => visit(limit, stateOfLimit(limits, key, index)));
}
