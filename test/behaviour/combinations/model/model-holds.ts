// Settlements and extensions in the model. An allowed call leaves a hold: the estimate that it has charged to each of
// its keys. Until the hold ends, a settlement can replace the estimate by the actual cost, and an extension can
// put off its end. Policies and overrides may have changed in between.

import type { Cost } from "tidegate";
import type { Request } from "../draw-history.ts";
import { costIn, isBlocking, isUncounted, type Model, type Target } from "./model.ts";
import type { Charge, HoldTerm } from "./model-key.ts";
import { amountOf, type ModelLimit } from "./model-limits.ts";

/** An open reservation can be settled for this long after its end. A check with an id cannot. */
const LATE_MS = 3_600_000;

/** What a call has charged to one key. */
export interface ChargedTarget extends Target {
  readonly charges: Charge[];
  /** The number of refunds that the key had before. */
  readonly refundsBefore: number;
}

export interface Hold extends HoldTerm {
  readonly requests: readonly Request[];
  readonly taken: readonly ChargedTarget[];
  readonly isReservation: boolean;
}

interface Settlement {
  readonly used: Cost | undefined;
  /** With gossip, peers count the units that a settlement returns as a refund of all limits. */
  readonly isGossiped: boolean;
}

/** Releases the permits of a hold, and corrects its estimate. Returns whether there was an estimate to settle. */
export function settleHold(model: Model, hold: Hold, settlement: Settlement): boolean {
  const mayBeLate = hold.isReservation && hold.state === "open" && hold.ttlMs > 0;
  const isInTime = model.nowMs() < hold.endMs + (mayBeLate ? LATE_MS : 0);
  if (isInTime && model.nowMs() >= hold.endMs) hold.endMs = model.nowMs() + hold.ttlMs;
  if (hold.state === "open") {
    for (const taken of hold.taken) {
      for (const charge of taken.charges) {
        if (charge.limit.isPermit) charge.endMs = 0;
      }
      const limitsNow = model.openTarget(taken.requests).limits;
      if (isInTime) correctEstimate(model, taken, { ...settlement, limitsNow });
    }
    hold.state = isInTime ? "settled" : "settled too late";
  }
  return isInTime && hold.taken.length > 0;
}

/** Replaces the estimate of one key by its actual cost. A unit for which `used` has no amount keeps its estimate. */
function correctEstimate(
  model: Model,
  taken: ChargedTarget,
  { used, isGossiped, limitsNow }: Settlement & { limitsNow: readonly ModelLimit[] },
): void {
  const { key, requests, charges } = taken;
  const actualCostIn = (unit: string) => {
    const amount = amountOf(used, unit);
    return amount === undefined ? undefined : requests.length * amount;
  };

  // Lower the charges that were too high. A limit that is gone keeps the estimate, unless another may stand for it.
  for (const charge of charges) {
    const { id, unit, isQueue } = charge.limit;
    const actual = actualCostIn(unit);
    const isInForce = limitsNow.some((limit) =>
      model.isExact ? limit.id === id : limit.unit === unit,
    );
    if (actual !== undefined && isInForce && !isQueue)
      charge.units = Math.min(charge.units, actual);
  }

  // Charge the excess. A unit that was added since is spared, but under `blockFor` it was taken with a cost of 0.
  for (const limit of limitsNow) {
    const actual = actualCostIn(limit.unit);
    const wasTaken = taken.limits.some(({ unit }) => unit === limit.unit);
    if (actual === undefined || (!wasTaken && !taken.policy.blockFor)) continue;

    const excess = actual - (wasTaken ? costIn(taken, limit.unit) : 0);
    const isCounted = !limit.isPermit && (model.isExact || !limit.isSoft);
    if (excess < 0 && isGossiped) key.refund(limit, -excess, model.nowMs());
    if (excess > 0 && isCounted) key.charge(limit, excess, model.nowMs());
  }
}

/** Extends a hold. Returns whether the limiter must report it as still held; undefined if the docs leave that open. */
export function extendHold(model: Model, hold: Hold): boolean | undefined {
  const nowMs = model.nowMs();
  const targets = model.openTargets(hold.requests);
  if (targets.some(isBlocking)) return false;
  if (targets.every(isUncounted)) return true;

  const isOpen = nowMs < hold.endMs && hold.state === "open";
  if (isOpen) {
    if (!hasSameRules(model, hold)) hold.surelyHeldUntilMs ??= hold.endMs;
    hold.endMs = nowMs + hold.ttlMs;
  }

  const permits = permitsInForce(model, hold);
  for (const permit of permits) {
    if (permit.endMs > nowMs) permit.endMs = permit.limit.endOf(nowMs);
  }

  const enforced = hold.taken.filter(({ policy }) => !policy.shadow);
  if (!hasSameRules(model, hold) || !enforced.some(hasCost)) return undefined;

  const hasNoEstimate = hold.ttlMs === 0;
  if (permits.every(({ endMs }) => endMs > nowMs) && (isOpen || hasNoEstimate)) return true;

  // What has run out may belong to a shadow policy, which denies nothing.
  const hasShadowPolicy = enforced.length < hold.taken.length;
  return hasShadowPolicy ? undefined : false;
}

const hasCost = (target: Target) => target.limits.some(({ unit }) => costIn(target, unit) > 0);

/** Returns the permits of a hold whose limits still apply. */
function permitsInForce(model: Model, hold: Hold): Charge[] {
  return hold.taken.flatMap(({ charges, requests }) => {
    const { limits } = model.openTarget(requests);
    return charges.filter(
      ({ limit, units }) => limit.isPermit && units > 0 && limits.some(({ id }) => id === limit.id),
    );
  });
}

/** Whether every key of a hold was charged or is in shadow mode, and still has the same policy and override. */
export function hasSameRules(model: Model, { requests, taken }: Hold): boolean {
  return model.openTargets(requests).every(({ key, policy, override }) => {
    const before = taken.find((earlier) => earlier.key === key);
    if (before === undefined) return policy.shadow === true;
    return before.policy === policy && before.override === override;
  });
}
