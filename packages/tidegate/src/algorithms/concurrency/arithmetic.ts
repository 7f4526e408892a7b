// The concurrency limit: at most `limit` units held at once. A caller holds its units by a permit, until it releases
// that. Each permit expires after a ttl, so that a crashed holder frees its units. Lua twin: arithmetic.lua.
//
// Example: a limit of 2 with a ttl of 30 s. Two jobs get a permit each, at 12:00:00 and 12:00:10. At 12:00:20, a third
// job gets a wait of 10 s, until the first permit expires. If a job ends earlier, its unit is free at once.
//
// If the clock is stepped back, no permit expires early, and none lasts longer than one full ttl from then on. If it is
// stepped forward, permits expire early, while their holders may still be working.

import type { LimitBase } from "../limit-base.ts";
import type { Permits } from "../state/permits.ts";
import type { State } from "../state/state.ts";

/** At most `limit` units held at once. A permit expires after `windowUs` microseconds unless it is extended. */
export interface ConcurrencyLimit extends LimitBase {
  readonly algorithm: "concurrency";
}

// The state of a key is its permits, and a summary of them from numbers[at] on. Without permits, that is all zeros.
/** The units of all permits. */
const HELD = 0;
/** The instants at which the first and the last permit expire, in microseconds. */
const FIRST_EXPIRY = 1;
const LAST_EXPIRY = 2;
/** The longest ttl granted since the key last had no permit. The ttl of the limit may have changed meanwhile. */
const LONGEST_TTL = 3;
export const CONCURRENCY_WIDTH = 4;

export function heldUnitsOf({ numbers, at }: State): number {
  return numbers[at + HELD]!;
}

export function permitsOf({ entries, index }: State): Permits {
  return entries![index] as Permits;
}

/** Brings the state to `now`: removes the permits that have expired. */
export function advanceConcurrency(state: State): void {
  const { numbers, at, now } = state;
  const permits = permitsOf(state);
  if (numbers[at + HELD] === 0) return;

  if (isClockSteppedBack(state)) {
    permits.endBy(now + numbers[at + LONGEST_TTL]!);
    refreshSummary(state);
  }
  if (hasExpiredPermit(state)) {
    numbers[at + HELD]! -= permits.expire(now);
    refreshSummary(state);
  }
}

/** Only a step back of the clock lets a permit expire more than the longest ttl from now. */
function isClockSteppedBack({ numbers, at, now }: State): boolean {
  return numbers[at + LAST_EXPIRY]! - now > numbers[at + LONGEST_TTL]!;
}

function hasExpiredPermit({ numbers, at, now }: State): boolean {
  return now >= numbers[at + FIRST_EXPIRY]!;
}

/** Updates the summary after permits were removed or their expiries changed. The caller has updated HELD. */
function refreshSummary(state: State): void {
  const { numbers, at } = state;
  const permits = permitsOf(state);
  numbers[at + FIRST_EXPIRY] = permits.earliest();
  numbers[at + LAST_EXPIRY] = permits.latest();
  if (numbers[at + HELD] === 0) {
    numbers[at + LONGEST_TTL] = 0;
  }
}

/** Returns the microseconds until enough permits have expired for `cost` units: 0 for now, Infinity for never. */
export function waitConcurrency(limit: ConcurrencyLimit, state: State, cost: number): number {
  const { numbers, at, now } = state;
  const permits = permitsOf(state);
  if (cost > limit.limit) return Number.POSITIVE_INFINITY;
  if (cost === 0) return 0;

  const missing = numbers[at + HELD]! + cost - limit.limit;
  if (missing <= 0) return 0;

  // Every permit has at least one unit, so the first expiry frees a single one.
  const freeAt = missing === 1 ? numbers[at + FIRST_EXPIRY]! : permits.endOf(missing);
  return freeAt - now;
}

/** Grants the permit `id` for `cost` units. Call it only if waitConcurrency() returned 0. */
export function takeConcurrency(
  limit: ConcurrencyLimit,
  state: State,
  cost: number,
  id: string,
): void {
  const { numbers, at, now } = state;
  const expiresAt = now + limit.windowUs;
  permitsOf(state).add(id, cost, expiresAt);

  const isFirst = numbers[at + HELD] === 0;
  numbers[at + HELD]! += cost;
  numbers[at + FIRST_EXPIRY] = isFirst
    ? expiresAt
    : Math.min(numbers[at + FIRST_EXPIRY]!, expiresAt);
  numbers[at + LAST_EXPIRY] = Math.max(numbers[at + LAST_EXPIRY]!, expiresAt);
  numbers[at + LONGEST_TTL] = Math.max(numbers[at + LONGEST_TTL]!, limit.windowUs);
}

/** Releases a permit. Returns false if it is not held. */
export function releaseConcurrency(state: State, id: string): boolean {
  const { numbers, at } = state;
  const units = permitsOf(state).remove(id);
  if (units === 0) return false;

  numbers[at + HELD]! -= units;
  refreshSummary(state);
  return true;
}

/** Restarts the ttl of a permit. Returns false if it is not held. */
export function extendConcurrency(limit: LimitBase, state: State, id: string): boolean {
  const { numbers, at, now } = state;
  const isHeld = permitsOf(state).extend(id, now + limit.windowUs);
  if (!isHeld) return false;

  numbers[at + LONGEST_TTL] = Math.max(numbers[at + LONGEST_TTL]!, limit.windowUs);
  refreshSummary(state);
  return true;
}

/** Returns the microseconds until all permits have expired, if none is extended. */
export function resetAfterConcurrency({ numbers, at, now }: State): number {
  return numbers[at + HELD]! > 0 ? numbers[at + LAST_EXPIRY]! - now : 0;
}

/** Returns the permits for a dry run, which must change nothing: a copy, if advanceConcurrency() could change them. */
export function viewOfPermits(state: State): Permits {
  const permits = permitsOf(state);
  return hasExpiredPermit(state) || isClockSteppedBack(state) ? permits.copy() : permits;
}

/** Moves all expiries along with a change of the wall clock by `us`, so that the remaining ttls stay the same. */
export function followClockConcurrency(state: State, us: number): void {
  permitsOf(state).followClock(us);
  refreshSummary(state);
}
