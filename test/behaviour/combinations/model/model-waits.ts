// How long requests must wait, according to the model. A wait of 0 means that they are allowed. A target is the part
// of a call for one policy and key.

import type { Request } from "../draw-history.ts";
import { costIn, isBlocking, isUncounted, type Model, type Target } from "./model.ts";

/** The longest time to retry if a request lacks only units that reservations hold. */
const HINT_MS = 1_000;

/**
 * Returns the milliseconds until the limits and the block of a key allow its requests.
 * @param withHints whether units that are only held count as free after HINT_MS.
 */
export function waitOf(model: Model, target: Target, { withHints = false } = {}): number {
  const { key, limits, override } = target;
  if (isUncounted(target)) return override?.blocked ? Number.POSITIVE_INFINITY : 0;

  const nowMs = model.nowMs();
  const hardLimits = limits.filter(({ isSoft }) => !isSoft);
  const waits = hardLimits.map((limit) => {
    const cost = costIn(target, limit.unit);
    const wait = key.wait(limit, cost, nowMs);
    const fitsWithoutHeld = key.used(limit, nowMs) - key.held(limit, nowMs) + cost <= limit.size;
    return withHints && fitsWithoutHeld ? Math.min(wait, HINT_MS) : wait;
  });
  return Math.max(0, key.blockedUntilMs - nowMs, ...waits);
}

/** Returns the wait of a whole call. Shadow policies never make it wait. */
export function waitOfAll(
  model: Model,
  targets: readonly Target[],
  { withHints = false } = {},
): number {
  const enforced = targets.filter(({ policy }) => !policy.shadow);
  return Math.max(0, ...enforced.map((target) => waitOf(model, target, { withHints })));
}

/** Whether the time to retry of a denial is exact. That of a permit is a hint, and an override may end before it. */
export function isWaitExact(model: Model, requests: readonly Request[]): boolean {
  return model
    .openTargets(requests)
    .every(
      ({ limits, override }) =>
        !override?.blocked && !override?.until && !limits.some(({ isPermit }) => isPermit),
    );
}

/** Whether a reservation may hold units that the requests lack. */
export function mayLackHeldUnits(model: Model, requests: readonly Request[]): boolean {
  return model.openTargets(requests).some(({ key }) => key.mayHold(model.nowMs()));
}

/** Returns the number of units that are ahead of the requests in their longest queue. */
export function unitsAhead(model: Model, requests: readonly Request[]): number {
  const lengths = model
    .openTargets(requests)
    .filter((target) => !isUncounted(target) && !target.policy.shadow)
    .flatMap(({ key, limits }) =>
      limits.map((limit) => (limit.isQueue ? key.used(limit, model.nowMs()) : 0)),
    );
  return Math.max(0, ...lengths);
}

/**
 * In a Redis Cluster, each key has a hash slot of its own. A list reads them all, and asks only those that would
 * deny, if there are any. Returns the requests that are asked.
 */
export function askedAcrossSlots(
  model: Model,
  requests: readonly Request[],
  slotOf: (request: Request) => string,
): readonly Request[] {
  const targets = model.openTargets(requests);
  if (targets.some(isBlocking)) return requests;

  const counted = targets.filter((target) => !isUncounted(target));
  const slots = [...Map.groupBy(counted, (target) => slotOf(target.requests[0]!)).values()];
  const denying = slots.filter((slot) => waitOfAll(model, slot) > 0);
  return denying.length > 0 ? denying.flat().flatMap((target) => target.requests) : requests;
}
