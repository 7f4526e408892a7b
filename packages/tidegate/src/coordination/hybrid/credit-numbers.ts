// The formulas behind a key's account under the coordination "hybrid": the size of its *credit*, which is the units
// that a node may allow before the shared store has counted them, and the numbers in the decisions that the node makes
// by itself. Both depend on the key's *standing*, which has the store's last answer.
//
// A *long* limit is one that needs over a minute to refill, such as 1,000 a day. Instants are microseconds of the
// steady clock. The arguments are positional for speed, since each request gets here.

import type { Decision } from "../../decisions/decision.ts";
import type { Policy } from "../../policy/policy.ts";
import { type CreditTerms, USEFUL_CREDIT } from "./credit-terms.ts";
import { resetAt, type Standing, type WithRefusal } from "./standing.ts";

/** Under long limits, a key has more than the base credit only for this long after an answer of the store. */
const RECENT_ANSWER_US = 10_000_000;

/**
 * Returns the base credit: the units that a node allows any key without an answer of the store.
 *
 * A process that ends may take its debts with it, so the next one must not begin with the whole credit. It earns
 * credit at the rate at which time forgives debts. Under short limits, it starts with a few units. Under long limits,
 * it starts with none and stops at five, because the other nodes may not see these units for hours.
 */
export function computeBaseCredit(policy: Policy, terms: CreditTerms, uptimeUs: number): number {
  const earned = terms.forgivenPerUs * uptimeUs;
  const units = terms.isLong
    ? Math.min(earned, USEFUL_CREDIT)
    : Math.max(earned, USEFUL_CREDIT, policy.minCredit);
  return Math.min(Math.floor(units), terms.maxCredit);
}

/** Each paid unit earns `maxOvershoot` of a unit. At 0.25, a key that has paid 80 units has a credit of up to 20. */
export function computeEarnedCredit(policy: Policy, terms: CreditTerms, paidUnits: number): number {
  return Math.min(Math.floor(policy.maxOvershoot * paidUnits), terms.maxCredit);
}

/** Under a long limit, earned credit needs a recent answer, and no credit exceeds the units left in the store. */
export function computeLongCredit(
  baseCredit: number,
  earnedCredit: number,
  standing: Standing,
  now: number,
): number {
  if (standing.kind === "unknown") return baseCredit;

  const { decision, at } = standing.answer;
  const isRecent = now < at + RECENT_ANSWER_US;
  const credit = isRecent ? Math.max(earnedCredit, baseCredit) : baseCredit;
  return Math.min(credit, decision.remaining);
}

/**
 * Estimates the units that are used in the store under one limit of a policy. If its answer had 60 used units and a
 * reset in 6 s, then 40 are still used 2 s later.
 */
export function estimateUsedInStore(
  policy: Policy,
  limitIndex: number,
  standing: Standing,
  now: number,
): number {
  if (standing.kind === "unknown") return 0;

  // A decision has the numbers of only one limit.
  const { limitName, limit, remaining, resetAfterMs } = standing.answer.decision;
  const untilResetUs = resetAt(standing.answer) - now;
  if (limitName !== policy.limitNames[limitIndex] || untilResetUs <= 0) return 0;

  // Units come back evenly until the reset, except in a fixed window.
  const isFixedWindow = policy.limits[limitIndex]?.algorithm === "fixed-window";
  const shareStillUsed = isFixedWindow ? 1 : untilResetUs / (1_000 * resetAfterMs);
  return (limit - remaining) * shareStillUsed;
}

/** Turns the store's refusal of a payment into the denial of a request. */
export function createDenial(
  policy: Policy,
  standing: WithRefusal,
  retryAt: number,
  now: number,
): Decision {
  return {
    ...standing.refusal,
    remaining: 0,
    retryAfterMs: policy.shadow ? 0 : Math.ceil((retryAt - now) / 1_000),
    resetAfterMs: Math.ceil((resetAt(standing.answer) - now) / 1_000),
    nearLimit: true,
    source: "credit",
  };
}
