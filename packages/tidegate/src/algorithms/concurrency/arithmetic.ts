// Concurrency: at most `limit` units held at once. Each permit expires with its ttl, so that a crashed holder frees
// its units. If the clock is stepped back, no ttl ends early, and none lasts longer than one full ttl from then on.
// If it is stepped forward, ttls end early, while their holders may still be working. Lua twin: arithmetic.lua.

import type { LimitBase } from "../limit-base.ts";
import type { Permits } from "../state/permits.ts";
import type { State } from "../state/state.ts";

/** At most `limit` units held at once. A permit expires after `windowUs` microseconds unless it is extended. */
export interface ConcurrencyLimit extends LimitBase {
  readonly algorithm: "concurrency";
}

// State: the permits, and numbers[at] = units held, numbers[at + 1] = end of the first ttl to end, numbers[at + 2] =
// end of the last, numbers[at + 3] = longest ttl granted while any unit is held. All zeros: no unit is held.
export const heldUnitsOf = ({ numbers, at }: State) => numbers[at]!;

/**
 * Removes expired permits. If a ttl ends later than the longest ttl from now, the clock was stepped back; the ttl
 * is shortened to that.
 */
export function advanceConcurrency(state: State): void {
  const { numbers, at, now } = state;
  const permits = permitsOf(state);
  if (numbers[at] === 0) return;
  if (numbers[at + 2]! - now > numbers[at + 3]!) {
    permits.endBy(now + numbers[at + 3]!);
    settleEnds(state);
  }
  if (now < numbers[at + 1]!) return;
  numbers[at]! -= permits.expire(now);
  settleEnds(state);
}

/** Returns the permits for a peek: a copy, if advanceConcurrency() would change them. */
export function viewOfPermits(state: State): Permits {
  const { numbers, at, now } = state;
  const isCurrent = now < numbers[at + 1]! && numbers[at + 2]! - now <= numbers[at + 3]!;
  return isCurrent ? permitsOf(state) : permitsOf(state).copy();
}

/** Preserves the remaining ttls after the wall clock was changed by `us`. */
export function followClockConcurrency(state: State, us: number): void {
  const permits = permitsOf(state);
  permits.followClock(us);
  settleEnds(state);
}

function settleEnds(state: State): void {
  const { numbers, at } = state;
  const permits = permitsOf(state);
  numbers[at + 1] = permits.earliest();
  numbers[at + 2] = permits.latest();
  if (numbers[at] === 0) numbers[at + 3] = 0;
}

/** Returns the microseconds until `cost` units are available: 0 for now, Infinity for never. */
export function waitConcurrency(limit: ConcurrencyLimit, state: State, cost: number): number {
  const { numbers, at, now } = state;
  const permits = permitsOf(state);
  if (cost > limit.limit) return Number.POSITIVE_INFINITY;
  const missing = cost === 0 ? 0 : numbers[at]! + cost - limit.limit;
  if (missing <= 0) return 0;
  return (missing === 1 ? numbers[at + 1]! : permits.endOf(missing)) - now;
}

/** Grants a permit for `cost` units. Call it only if waitConcurrency() returned 0. */
export function takeConcurrency(
  limit: ConcurrencyLimit,
  state: State,
  cost: number,
  id: string,
): void {
  const { numbers, at, now } = state;
  const permits = permitsOf(state);
  const expiresAt = now + limit.windowUs;
  permits.add(id, cost, expiresAt);
  numbers[at + 1] = numbers[at] === 0 ? expiresAt : Math.min(numbers[at + 1]!, expiresAt);
  numbers[at]! += cost;
  numbers[at + 2] = Math.max(numbers[at + 2]!, expiresAt);
  numbers[at + 3] = Math.max(numbers[at + 3]!, limit.windowUs);
}

/** Releases a permit. Returns false if it is not held. */
export function releaseConcurrency(state: State, id: string): boolean {
  const { numbers, at } = state;
  const permits = permitsOf(state);
  const units = permits.remove(id);
  if (units === 0) return false;
  numbers[at]! -= units;
  settleEnds(state);
  return true;
}

/** Restarts the ttl of a permit. Returns false if it is not held. */
export function extendConcurrency(limit: LimitBase, state: State, id: string): boolean {
  const { numbers, at, now } = state;
  const permits = permitsOf(state);
  if (!permits.extend(id, now + limit.windowUs)) return false;
  numbers[at + 3] = Math.max(numbers[at + 3]!, limit.windowUs);
  settleEnds(state);
  return true;
}

/** Returns the microseconds until all permits have expired, if none is extended. */
export function resetAfterConcurrency({ numbers, at, now }: State): number {
  return numbers[at]! > 0 ? numbers[at + 2]! - now : 0;
}

export function permitsOf({ entries, index }: State): Permits {
  return entries![index] as Permits;
}
