// Operations on all limits of one key at once: create or copy its state, charge it, and find, extend or release a
// permit of its concurrency limits. decide.ts checks a request, and receipts.ts takes units that may be given back.
// Lua twin: lua/key-state.lua.
//
// A `keyState` has the numbers of all limits, one after another. mapLimits() visits the `state` of each limit in it.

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
  hasEntries,
  hasSpans,
  isBucket,
  isPermits,
  remainingOf,
} from "../dispatch.ts";
import type { SpanLog } from "../sliding-window/span-log.ts";
import type { EntryLog } from "./entry-log.ts";
import { metadataOf, stateOfCount } from "./metadata.ts";
import type { PermitHeld } from "./permits.ts";
import {
  briefState,
  createState,
  type KeyEntries,
  mapLimits,
  type State,
  widthOf,
} from "./state.ts";

/** Creates the state of an unused key. */
export function freshState(limits: readonly CompiledLimit[], now: number): State {
  const numbers = new Float64Array(widthOf(limits));
  return createState(numbers, now, freshEntries(limits));
}

/** Creates the entries of an unused key; undefined if its limits never have any. */
export function freshEntries(limits: readonly CompiledLimit[]): State["entries"] {
  const mayHaveEntries = limits.some((limit) => hasEntries(limit) || hasSpans(limit));
  return mayHaveEntries ? limits.map(createEntries) : undefined;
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
  return (state.entries?.[state.index] as EntryLog | SpanLog | undefined)?.view();
}

/** Takes `units` from each limit, even if they are not available. */
export function chargeTo(limits: readonly CompiledLimit[], keyState: State, units: number): void {
  mapLimits(limits, keyState, (limit, state) => {
    advance(limit, state);
    charge(limit, state, unitsToTake(limit, state, units));
  });
}

/** A soft limit flags an excess instead of denying it. It counts any cost, but a soft bucket stops when it is empty. */
export function unitsToTake(limit: CompiledLimit, state: State, units: number): number {
  return limit.soft && isBucket(limit) ? Math.min(units, remainingOf(limit, state)) : units;
}

/** Returns a permit, with its first expiry if several limits hold it; undefined if none does. */
export function findPermit(
  limits: readonly CompiledLimit[],
  keyState: State,
  id: string,
): PermitHeld | undefined {
  const found = mapConcurrencyLimits(limits, keyState, (_limit, state) =>
    permitsOf(state).find(id),
  );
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
  const released = mapConcurrencyLimits(limits, keyState, release);

  // The inactive counts are the states of the key's former limits.
  for (const count of metadataOf(keyState).inactive) {
    released.push(
      ...mapConcurrencyLimits([count.limit], stateOfCount(count, keyState.now), release),
    );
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
  return mapConcurrencyLimits(limits, keyState, extend).includes(true);
}

/** Advances and visits the concurrency limits of a key. The result is undefined for its other limits. */
function mapConcurrencyLimits<Result>(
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
