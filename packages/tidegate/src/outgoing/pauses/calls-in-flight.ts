// A response of another API may state "3 calls remaining" while five more of our calls are already on their way. This
// file estimates that number. It can see the calls of other processes only through the policy's concurrency limit,
// because each of them holds one of its permits.

import { isPermits } from "../../algorithms/dispatch.ts";
import type { KeyRequest, LimitDescription, Limiter } from "../../limiter.ts";
import { nowMs } from "../time.ts";
import type { StatedQuota } from "./stated-quota.ts";

/** If at most this share of the permits is free, the key counts as busy: with 20 permits, from 15 calls on. */
const BUSY_FREE_SHARE = 1 / 4;

interface AnsweredCall {
  /** The quotas in its response. */
  readonly quotas: readonly StatedQuota[];
  /** The other calls of this process that have no response yet. */
  readonly localCalls: number;
  /** Wall-clock milliseconds. */
  readonly sentAt: number;
}

/** Returns the other calls, of all processes, that the API may not have counted when it wrote this response. */
export async function countCallsInFlight(
  limiter: Limiter,
  key: KeyRequest,
  { quotas, localCalls, sentAt }: AnsweredCall,
): Promise<number> {
  try {
    // A limit with a unit counts something other than calls, such as tokens.
    const callLimits = limiter
      .describe(key.policy!, key.key, key)
      .limits.filter(({ unit }) => !unit);
    const concurrency = callLimits.find(isPermits);
    if (concurrency === undefined) return localCalls;

    // Ask the store only if a quota has room for the calls of this process, but not for those of all permits.
    const dependsOnOthers = quotas.some(
      ({ remaining }) => remaining > localCalls && remaining < concurrency.limit,
    );
    if (!dependsOnOthers) return localCalls;

    const heldPermits = estimateHeldPermits(await limiter.peek(key), concurrency);

    // One of the permits belongs to the answered call.
    const otherCalls = Math.min(heldPermits - 1, maxCallsByPace(callLimits, sentAt));
    return Math.max(localCalls, otherCalls);
  } catch {
    // If the limiter fails, the calls of this process are all that can be counted.
    return localCalls;
  }
}

/** Returns the permits that will be held when the next response arrives. */
function estimateHeldPermits(
  state: Awaited<ReturnType<Limiter["peek"]>>,
  concurrency: LimitDescription,
): number {
  const { limit: permits = 0, remaining: freePermits = 0 } =
    state.limits.find(({ name }) => name === concurrency.name) ?? {};

  // If nearly all permits are taken, or other limits hold calls back, the free ones will most likely be taken too.
  const isBusy = freePermits <= permits * BUSY_FREE_SHARE || !state.allowed || state.delayMs > 0;
  return isBusy ? permits : permits - freePermits;
}

/**
 * Calls that began before the answered one may still hold a permit while their bodies stream, but the API has counted
 * them. If a leaky bucket sets a pace, that bounds the calls that began later. Without one, this returns Infinity.
 */
function maxCallsByPace(limits: readonly LimitDescription[], sentAt: number): number {
  // The time since the call was sent, and about as much again until the next response arrives.
  const unseenMs = 2 * (nowMs() - sentAt);
  const leakyBuckets = limits.filter(({ algorithm }) => algorithm === "leaky-bucket");
  return Math.min(
    ...leakyBuckets.map(({ limit, windowMs }) => Math.round((unseenMs * limit) / windowMs)),
  );
}
