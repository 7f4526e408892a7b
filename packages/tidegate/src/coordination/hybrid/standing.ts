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

type Standing =
  { readonly kind: "unknown" } | { readonly kind: "known"; readonly answer: Answer } | Limited;

/** The standings in which a node denies requests by itself. */
export interface Limited {
  readonly kind: "refused" | "contested";
  /** The store's latest answer of any kind. */
  readonly answer: Answer;
  /** The store's latest refusal. The node's denials are copies of it. */
  readonly refusal: Decision;
  readonly contestedUntil: number;
  /** The end of the backoff. */
  readonly payAt: number;
  /** The time to retry in the key's last denial. For speed, each denial updates it in place. */
  deniedUntil: number;
}

export const UNKNOWN: Standing = { kind: "unknown" };

export function afterAllowedPayment(before: Standing, answer: Answer): Standing {
  const isContested = isLimited(before) && answer.at < before.contestedUntil;
  if (!isContested) return { kind: "known", answer };

  return { ...before, kind: "contested", answer, payAt: answer.at, deniedUntil: answer.at };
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
  const backoffUs = before.kind === "refused" ? terms.longBackoffUs : terms.backoffUs;

  const refused: Limited = {
    kind: "refused",
    answer,
    refusal,
    contestedUntil,
    payAt: now + backoffUs,
    deniedUntil: now,
  };
  refused.deniedUntil = computeRetryAt(refused, terms, creditFreeAt);

  // A caller may be waiting for the time in an earlier denial. Only a further request may postpone that.
  if (isLimited(before) && now < before.deniedUntil) {
    refused.deniedUntil = Math.min(refused.deniedUntil, before.deniedUntil);
  }
  return refused;
}

/** The store has decided a request instead of a payment. That brings newer numbers, but ends no contest. */
export function afterDecidedRequest(before: Standing, answer: Answer): Standing {
  return isLimited(before) ? { ...before, answer } : { kind: "known", answer };
}

/**
 * Returns when a denied caller should retry. The store's own wait is not enough, since other nodes may pay their debts
 * first. So the caller also waits until its cost fits into the credit, unless the whole limit is free earlier.
 * @param creditFreeAt when time will have freed the credit for the caller's cost.
 */
export function computeRetryAt(
  standing: Limited,
  terms: CreditTerms,
  creditFreeAt: number,
): number {
  const { answer, refusal, payAt, deniedUntil } = standing;
  const storeRetryAt = answer.at + 1_000 * (answer.decision.retryAfterMs ?? 0);
  // The next payment needs up to one interval to be sent, and gets another for its answer.
  const nextAnswerAt = payAt + 2 * 1_000 * terms.intervalMs;

  // Units that reservations hold may come back at any time, so the next answer may already allow the key.
  const retryAt = refusal.onlyHeld
    ? nextAnswerAt
    : Math.max(storeRetryAt, nextAnswerAt, creditFreeAt + 1);
  return Math.max(Math.min(retryAt, resetAt(answer)), deniedUntil);
}

export function isLimited(standing: Standing): standing is Limited {
  return standing.kind === "refused" || standing.kind === "contested";
}

export function isDenied(standing: Standing, now: number): boolean {
  return isLimited(standing) && now < standing.deniedUntil;
}

/** Returns when the whole limit is free again. */
export function resetAt({ decision, at }: Answer): number {
  return at + 1_000 * decision.resetAfterMs;
}

/** Whether the limit denies the request, even if shadow mode lets it pass. */
export function isDenial({ allowed, shadow }: Decision): boolean {
  return !allowed || shadow;
}
