// The standing of a key with the shared store, as one node sees it. The node allows the key a few units on *credit*,
// and then sends them to the store as a *payment*. The standing changes when the store allows or refuses that payment:
//
//   unknown ── allows ───► known ◄─── allows, over 2 s after the refusal ──┐
//      │                     │                                             │
//      │                  refuses                                          │
//      │                     ▼                                             │
//      └───── refuses ──► refused ───────────── allows ─────────────► contested
//                            ▲                                             │
//                            └───────────────── refuses ───────────────────┘
//
//   unknown, known     The key spends its credit. When that runs out, the store decides.
//   refused            The node denies the key, and pays again after a backoff. Success after 2 s skips "contested".
//   contested          Nodes compete for the key's units. When its credit runs out, it is denied until it has paid.
//
// Each denial by the node names a time to retry, and the key is *locked out* until then: it may not spend credit.
// Times are microseconds of the steady clock.

import type { Decision } from "../../decisions/decision.ts";
import type { CreditTerms } from "./credit-terms.ts";

/** After a refused payment, nodes are assumed to compete for the key's units for this long. */
const CONTESTED_US = 2_000_000;

/** A decision of the store, and when it arrived. */
interface Answer {
  readonly decision: Decision;
  readonly at: number;
}

export type Standing =
  { readonly kind: "unknown" } | { readonly kind: "known"; readonly answer: Answer } | WithRefusal;

/** The standings in which a node denies requests by itself. */
export interface WithRefusal {
  readonly kind: "refused" | "contested";
  /** The store's latest answer of any kind. */
  readonly answer: Answer;
  /** The store's latest refusal. The node's denials are copies of it. */
  readonly refusal: Decision;
  /** Until then, an allowed payment leads to "contested" instead of "known". */
  readonly contestedUntil: number;
  /** The end of the backoff, when the node may pay again. */
  readonly payAt: number;
  /** The time to retry in the key's last denial. For speed, each denial updates it in place. */
  lockedOutUntil: number;
}

export const UNKNOWN: Standing = { kind: "unknown" };

export function afterAllowedPayment(before: Standing, answer: Answer): Standing {
  const isContested = hasRefusal(before) && answer.at < before.contestedUntil;
  if (!isContested) return { kind: "known", answer };

  return { ...before, kind: "contested", answer, payAt: answer.at, lockedOutUntil: answer.at };
}

/** @param creditFreeAt when time will have freed one unit of the key's credit. */
export function afterRefusedPayment(
  before: Standing,
  answer: Answer,
  terms: CreditTerms,
  creditFreeAt: number,
): Standing {
  const { decision: refusal, at: now } = answer;
  // If only reservations hold the units, the refusal does not show that other nodes compete for them.
  const contestedUntil = refusal.onlyHeld ? now : Math.min(now + CONTESTED_US, resetAt(answer));
  const isRepeatedRefusal = before.kind === "refused";
  const backoffUs = isRepeatedRefusal ? terms.longBackoffUs : terms.backoffUs;
  const payAt = now + backoffUs;

  const retryAt = Math.max(estimateRetryAt({ answer, refusal, payAt }, terms, creditFreeAt), now);
  // A caller may be waiting for the time in an earlier denial. Only a further request may postpone that.
  const isCallerWaiting = hasRefusal(before) && isLockedOut(before, now);
  const lockedOutUntil = isCallerWaiting ? Math.min(retryAt, before.lockedOutUntil) : retryAt;

  return { kind: "refused", answer, refusal, contestedUntil, payAt, lockedOutUntil };
}

/** The store has decided a request instead of a payment. That brings newer numbers, but ends no contest. */
export function afterDecidedRequest(before: Standing, answer: Answer): Standing {
  return hasRefusal(before) ? { ...before, answer } : { kind: "known", answer };
}

/**
 * Returns when a denied caller should retry. That is never before the end of the present lockout.
 * @param creditFreeAt when time will have freed the credit for the caller's cost.
 */
export function computeRetryAt(
  standing: WithRefusal,
  terms: CreditTerms,
  creditFreeAt: number,
): number {
  return Math.max(estimateRetryAt(standing, terms, creditFreeAt), standing.lockedOutUntil);
}

/**
 * The store's own wait is not enough, since other nodes may pay their debts first. So a caller waits for the latest of
 * three events. For example, the store has the units in 0.4 s, the next payment has its answer in 1.1 s, and the credit
 * is free in 2 s. The caller then waits 2 s, unless the whole limit is free earlier.
 */
function estimateRetryAt(
  { answer, refusal, payAt }: Pick<WithRefusal, "answer" | "refusal" | "payAt">,
  terms: CreditTerms,
  creditFreeAt: number,
): number {
  // The next payment needs up to one interval to be sent, and gets another for its answer.
  const intervalUs = 1_000 * terms.intervalMs;
  const nextAnswerAt = payAt + 2 * intervalUs;
  // Units that reservations hold may come back at any time, so the next answer may already allow the key.
  if (refusal.onlyHeld) return Math.min(nextAnswerAt, resetAt(answer));

  const storeRetryAt = answer.at + 1_000 * (answer.decision.retryAfterMs ?? 0);
  const latest = Math.max(storeRetryAt, nextAnswerAt, creditFreeAt + 1);
  return Math.min(latest, resetAt(answer));
}

export function hasRefusal(standing: Standing): standing is WithRefusal {
  return standing.kind === "refused" || standing.kind === "contested";
}

export function isLockedOut(standing: Standing, now: number): boolean {
  return hasRefusal(standing) && now < standing.lockedOutUntil;
}

/** Returns when the whole limit is free again. */
export function resetAt({ decision, at }: Answer): number {
  return at + 1_000 * decision.resetAfterMs;
}

/** Whether the limit denies the request, even if shadow mode lets it pass. */
export function exceedsLimit({ allowed, shadow }: Decision): boolean {
  return !allowed || shadow;
}
