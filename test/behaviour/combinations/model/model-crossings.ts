// A policy's `thresholds` are shares of a limit, such as 0.5. The answer that takes a key's spent units past one names
// it in `crossed`. Units that a reservation only holds are not spent yet. This file compares those crossings with the
// model: they must be the thresholds that are reached after a step, but not before it.

import assert from "node:assert/strict";
import type { Crossing } from "tidegate";
import type { Request } from "../draw-history.ts";
import type { Model, Target } from "./model.ts";
import type { ModelLimit } from "./model-limits.ts";

/**
 * Whether the limiter may count more units as held than the model. It has one number for all limits of a unit, which
 * lasts for up to one more ttl, and which a refund does not lower.
 */
function mayHoldMore({ key, limits, policy }: Target, nowMs: number): boolean {
  const withThresholds = limits.filter(({ name }) => policy.thresholds?.[name!]);
  return key.reservations.some(({ hold, charges }) => {
    const isSettledInTime = hold.state === "settled";
    const isForgotten = nowMs >= hold.endMs + hold.ttlMs;
    if (isSettledInTime || isForgotten) return false;

    const mayHaveEnded = nowMs >= (hold.surelyHeldUntilMs ?? hold.endMs);
    const holdsUnitsOf = ({ id }: ModelLimit) =>
      charges.some(({ limit, endMs }) => limit.id === id && endMs > nowMs);
    return mayHaveEnded || key.refunds > 0 || !withThresholds.every(holdsUnitsOf);
  });
}

/** Returns the thresholds that the keys of requests have reached; undefined if the model cannot tell. */
function reachedThresholds(model: Model, requests: readonly Request[], nowMs: number) {
  const targets = model.openTargets(requests);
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
  const before = reachedThresholds(model, requests, nowMs);
  const result = step();
  const after = reachedThresholds(model, requests, nowMs);

  // Frontends without the name of the limit have no crossings either.
  if (before === undefined || after === undefined || answer.limitName === undefined) return result;

  const { crossed = [] } = answer;
  const reported = crossed.map(
    ({ policy, key, limitName, threshold }) => `${policy} ${key} ${limitName} ${threshold}`,
  );
  const newlyReached = after.filter((threshold) => !before.includes(threshold));
  assert.deepEqual(reported.sort(), newlyReached.sort(), "the crossings");
  return result;
}
