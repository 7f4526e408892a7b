// Measures how much of its limits a key has left, and how fast they refill. Gossip supports only token buckets and the
// limits that count in windows: fixed, calendar and sliding ones.

import { advance, type CompiledLimit, consumed, windowEnd } from "../../../algorithms/dispatch.ts";
import { previousCountOf } from "../../../algorithms/sliding-window/counters.ts";
import { type State, stateOfLimit } from "../../../algorithms/state/state.ts";
import type { Policy } from "../../../policy/policy.ts";

/** The units of a key that a node may spend. */
export interface Availability {
  /** The units that the tightest limit has left; below 0 if it is in debt. */
  remaining: number;
  /** The units that `remaining` regains within the measured time. */
  refill: number;
  /** When the first window of a limit ends; Infinity if there are only buckets. */
  windowsEndAt: number;
}

export function createAvailability(): Availability {
  return { remaining: 0, refill: 0, windowsEndAt: 0 };
}

/**
 * Advances the limits of a key to `keyState.now`, and measures them. This runs for each check, so for speed it writes
 * the result to `into`, which the caller reuses.
 * @param durationUs the time over which to measure the refill, usually one round of gossip.
 * @param onlyIndex measures just this limit.
 */
export function measureAvailability(
  limits: readonly CompiledLimit[],
  keyState: State,
  durationUs: number,
  into: Availability,
  onlyIndex?: number,
): void {
  let remainingNow = Number.POSITIVE_INFINITY;
  let remainingLater = Number.POSITIVE_INFINITY;
  let windowsEndAt = Number.POSITIVE_INFINITY;

  for (let index = 0; index < limits.length; index += 1) {
    if (onlyIndex !== undefined && index !== onlyIndex) continue;
    const limit = limits[index]!;
    const state = stateOfLimit(limits, keyState, index);
    advance(limit, state);

    // A window's count may exceed its limit by any amount, so cap the reported debt at one full limit.
    const minRemaining = isWindow(limit) ? -limit.limit : Number.NEGATIVE_INFINITY;
    const remaining = Math.max(limit.limit - consumed(limit, state), minRemaining);
    remainingNow = Math.min(remainingNow, remaining);
    remainingLater = Math.min(remainingLater, remaining + refillOf(limit, state, durationUs));
    windowsEndAt = Math.min(windowsEndAt, windowEnd(limit, state));
  }

  into.remaining = remainingNow;
  into.refill = remainingLater - remainingNow;
  into.windowsEndAt = windowsEndAt;
}

/** Returns the units that a limit regains within a time in which no window ends. */
function refillOf(limit: CompiledLimit, state: State, durationUs: number): number {
  if (limit.algorithm === "token-bucket") {
    return (durationUs * limit.units) / limit.periodUs;
  }
  if (limit.algorithm === "sliding-window") {
    // The previous window counts for less and less while the current one goes on.
    return (durationUs * previousCountOf(state)) / limit.windowUs;
  }
  return 0;
}

/** Returns the units in use of one limit of a key; 0 if the key has no state. */
export function usedOfLimit({ limits }: Policy, state: State | undefined, index: number): number {
  if (state === undefined) return 0;
  return consumed(limits[index]!, stateOfLimit(limits, state, index));
}

export function smallestLimit({ limits }: Policy): number {
  return limits.reduce((min, { limit }) => Math.min(min, limit), Number.POSITIVE_INFINITY);
}

export function isWindow(limit: CompiledLimit): boolean {
  return limit.algorithm !== "token-bucket";
}
