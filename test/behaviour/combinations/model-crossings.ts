// Judges the `crossed` of a decision by the model.

import assert from "node:assert/strict";
import type { Crossing } from "tidegate";
import type { Request } from "./draw-history.ts";
import type { Model, Target } from "./model.ts";

/**
 * Whether the limiter may count more units as held than the model. It has one number for all limits of a unit, which
 * lasts for up to one more ttl, and which a refund does not lower.
 */
function mayHoldMore({ key, limits, policy }: Target, nowMs: number): boolean {
  const watched = limits.filter(({ name }) => policy.thresholds?.[name!]);
  return key.reservations.some(({ hold, charges }) => {
    if (hold.isLate === false || nowMs >= hold.endMs + hold.ttlMs) return false;
    const isHeld = ({ id }: (typeof limits)[0]) =>
      charges.some(({ limit, endMs }) => limit.id === id && endMs > nowMs);
    return nowMs >= (hold.certainMs ?? hold.endMs) || key.refunds > 0 || !watched.every(isHeld);
  });
}

/** Returns the thresholds that the keys of requests have reached; undefined if the model cannot tell. */
function reachedBy(model: Model, requests: readonly Request[], nowMs: number) {
  const targets = model.targetsOf(requests);
  if (!model.isExact || targets.some((target) => mayHoldMore(target, nowMs))) return undefined;

  return targets.flatMap(({ key, limits, policy, requests: [request] }) =>
    limits.flatMap((limit) => {
      const spent = key.used(limit, nowMs) - key.held(limit, nowMs);
      return (policy.thresholds?.[limit.name!] ?? [])
        .filter((share) => spent >= Number(share) * limit.size)
        .map((share) => `${request!.policy} ${request!.key} ${limit.name} ${share}`);
    }),
  );
}

/** Runs a step of the model, and compares the thresholds that it reaches with those of an answer. */
export function judgeCrossed<Result>(
  model: Model,
  { requests, nowMs }: { readonly requests: readonly Request[]; readonly nowMs: number },
  answer: { readonly crossed?: readonly Crossing[]; readonly limitName?: string },
  step: () => Result,
): Result {
  const before = reachedBy(model, requests, nowMs);
  const result = step();
  const after = reachedBy(model, requests, nowMs);

  // Frontends without the name of the limit have no crossings either.
  if (before === undefined || after === undefined || answer.limitName === undefined) return result;

  const { crossed = [] } = answer;
  const reported = crossed.map(
    (one) => `${one.policy} ${one.key} ${one.limitName} ${one.threshold}`,
  );
  const newlyReached = after.filter((one) => !before.includes(one));
  assert.deepEqual(reported.sort(), newlyReached.sort(), "the crossings");
  return result;
}
