// What the calls of a limiter do to the counts of the model: checks and reservations, and refunds, resets and blocks.
// A target is the part of a call for one policy and key. A model that is not exact charges only what the limiter has
// surely charged too, so that its counts stay lower bounds.

import type { Request } from "../draw-history.ts";
import { type Answer, costIn, isBlocking, isUncounted, type Model, type Target } from "./model.ts";
import { judgeDecision } from "./model-answers.ts";
import { recordChoice } from "./model-choices.ts";
import type { ChargedTarget, Hold } from "./model-holds.ts";
import type { Charge } from "./model-key.ts";
import { costOf, msOf } from "./model-limits.ts";
import { waitOf } from "./model-waits.ts";

interface TakeOptions {
  /** How long the call can be settled. */
  readonly ttlMs?: number;
  /** Only a reservation takes the permits of a concurrency limit. */
  readonly holdsPermits?: boolean;
  /** Whether an excess starts the block of a policy with `blockFor`. */
  readonly startsBlocks?: boolean;
}

/** Judges the answer to a check or reservation. If it is allowed, charges it and returns what it has taken. */
export function take(
  model: Model,
  requests: readonly Request[],
  answer: Answer,
  { ttlMs = 0, holdsPermits = false, startsBlocks = true }: TakeOptions = {},
): Hold | undefined {
  const targets = model.openTargets(requests);
  if (startsBlocks && model.isExact && !targets.some(isBlocking)) {
    for (const target of targets) blockOnExcess(model, target);
  }
  judgeDecision(model, requests, answer);

  const taken: ChargedTarget[] = [];
  for (const target of targets.filter((target) => !isUncounted(target))) {
    if (answer.allowed && isWithinLimits(model, target, { requests, answer })) {
      recordChoice(target, { isSure: true, holdsPermits });
      const charges = chargeLimits(model, target, { holdsPermits });
      taken.push({ ...target, charges, refundsBefore: target.key.refunds });
    } else {
      // A denial is recorded only if it reaches the store, and the key has a count.
      recordChoice(target, { isSure: false, holdsPermits });
    }
  }
  if (!answer.allowed) return undefined;

  // A reservation of permits alone has no estimate to correct.
  const holdMs = holdsPermits && targets.every(takesOnlyPermits) ? 0 : ttlMs;
  const hold: Hold = {
    requests,
    taken,
    isReservation: holdsPermits,
    ttlMs: holdMs,
    endMs: model.nowMs() + holdMs,
    state: "open",
  };
  if (holdsPermits) {
    for (const { key, charges } of taken) key.reservations.push({ charges, hold });
  }
  return hold;
}

/** Like take(), for a check with `chargeDenied`. */
export function takeEvenIfDenied(model: Model, requests: readonly Request[], answer: Answer): void {
  const targets = model.openTargets(requests);
  // The store is asked even if an override blocks another key of the list.
  if (model.isExact) {
    for (const target of targets) blockOnExcess(model, target);
  }

  // The time to retry includes the charge, so take() cannot judge it.
  const { retryAfterMs: _, ...decision } = answer;
  const taken = take(model, requests, decision)?.taken ?? [];

  for (const target of targets) {
    const isTaken = taken.some(({ key }) => key === target.key);
    if (isTaken || target.override?.unlimited) continue;
    if (target.override?.blocked && !answer.chargesBlocked) continue;
    recordChoice(target, { isSure: true, holdsPermits: false });
    chargeLimits(model, target, { holdsPermits: false });
  }
}

/** A call is allowed even beyond the limits of a shadow policy, but that policy then takes nothing. */
function isWithinLimits(
  model: Model,
  target: Target,
  { requests, answer }: { requests: readonly Request[]; answer: Answer },
): boolean {
  if (model.isExact || !target.policy.shadow) return waitOf(model, target) === 0;
  const part = answer.parts?.[requests.indexOf(target.requests[0]!)] ?? answer;
  return part.shadow === false;
}

/** Charges the cost of a target to each limit that counts it. A model that is not exact skips soft limits. */
function chargeLimits(
  model: Model,
  target: Target,
  { holdsPermits }: { holdsPermits: boolean },
): Charge[] {
  return target.limits
    .filter(({ isPermit, isSoft }) => (isPermit ? holdsPermits : model.isExact || !isSoft))
    .map((limit) => target.key.charge(limit, costIn(target, limit.unit), model.nowMs()));
}

/** Whether an error says that the requests would limit nothing, and their limits confirm it. */
export function limitsNothing(model: Model, requests: readonly Request[], error: string): boolean {
  const counted = model.openTargets(requests).filter((target) => !isUncounted(target));
  const limits = counted.flatMap((target) => target.limits);
  if (/a check holds no permit/.test(error)) return limits.every(({ isPermit }) => isPermit);
  return /no limit of the policy \S+ has a unit/.test(error) && limits.every(({ unit }) => !unit);
}

function takesOnlyPermits(target: Target): boolean {
  if (isUncounted(target)) return true;

  // Under `blockFor`, a call takes every unit of its policy. The drawn plan "all" has one limit for each unit.
  const { blockFor, plans } = target.policy;
  const unitCount = plans?.all?.length ?? 0;
  const takesOtherUnits = blockFor !== undefined && unitCount > 1;
  return !takesOtherUnits && target.limits.every(({ isPermit }) => isPermit);
}

/** Starts the block of `blockFor`, if the target exceeds a limit. */
function blockOnExcess(model: Model, target: Target): void {
  const { key, policy } = target;
  const wait = waitOf(model, target);
  const nowMs = model.nowMs();
  const isBlocked = key.blockedUntilMs > nowMs;
  if (!policy.blockFor || wait === 0 || !Number.isFinite(wait) || isBlocked) return;

  const verdicts = target.limits.map((limit) =>
    key.recordDenial(limit, costIn(target, limit.unit), nowMs),
  );
  if (verdicts.includes("blocks")) key.blockedUntilMs = nowMs + msOf(policy.blockFor);
  else if (verdicts.includes("unknown")) model.loseExactness();
}

/** Whether each limit has the units of a refund in use. */
export function hasUsed(model: Model, request: Request): boolean {
  const { key, limits } = model.openTarget([request]);
  return limits.every((limit) => key.used(limit, model.nowMs()) >= costOf(request, limit.unit));
}

export function refundKey(model: Model, request: Request): void {
  const target = model.openTarget([request]);
  if (isUncounted(target)) return;
  for (const limit of target.limits) {
    target.key.refund(limit, costOf(request, limit.unit), model.nowMs());
  }
}

export function resetKey(model: Model, request: Request): void {
  model.openTarget([request]).key.reset();
}

export function blockKey(model: Model, request: Request, forMs: number): void {
  const { key } = model.openTarget([request]);
  key.blockedUntilMs = Math.max(key.blockedUntilMs, model.nowMs() + forMs);
}
