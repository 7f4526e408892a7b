// The credit of one key on one node. Times are microseconds of the steady clock.
//
// An allowed unit is owed, then in a payment, then paid. Until then it uses credit, unless time forgives it.
// The account's standing changes when the store allows or refuses a payment:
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
// A refund or new limits lead back to "unknown". Under long limits only the store denies requests, so every answer
// leads to "known". The units that it has left then cap the credit.

import { raise } from "../../algorithms/dispatch.ts";
import { freshState } from "../../algorithms/state/key-state.ts";
import { mapLimits } from "../../algorithms/state/state.ts";
import { createDecision } from "../../decisions/create-decision.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Part } from "../../ports/store.ts";
import { type CreditTerms, computeBaseCredit } from "./credit-terms.ts";

/** A payment is due when the debt exceeds this part of the credit. The rest lasts until the store has answered. */
const DUE_SHARE = 0.6;
/** Under long limits, a key has more than the base credit only for this long after an answer of the store. */
const BACKED_US = 10_000_000;
/** After a refused payment, nodes are assumed to compete for the key's units for this time. */
const CONTESTED_US = 2_000_000;

/** A decision of the store, and when it arrived. */
interface Answer {
  readonly decision: Decision;
  readonly at: number;
}

type Standing =
  { readonly kind: "unknown" } | { readonly kind: "known"; readonly answer: Answer } | Limited;

/** The standings in which a node denies requests by itself. */
interface Limited {
  readonly kind: "refused" | "contested";
  readonly answer: Answer;
  /** The store's last refusal. The node's denials are copies of it. */
  readonly refusal: Decision;
  readonly contestedUntil: number;
  /** The end of the backoff. */
  readonly payAt: number;
  /** The retry time given in the key's last denial. Only a further request can postpone it. */
  deniedUntil: number;
}

const UNKNOWN: Standing = { kind: "unknown" };

/**
 * Invariant: each allowed unit was paid, was forgiven, or uses credit, and no more than the credit is used. That gives
 * the bounds of docs/design/credit.md.
 */
export class CreditAccount {
  policy: Policy;
  terms: CreditTerms;
  readonly key: string;
  #standing = UNKNOWN;
  /** The present size of the credit, including the part in use. */
  #credit = 0;
  /** The part of the credit that needs no answer of the store. */
  #baseCredit = 0;
  /** The end of the node's warm-up. Time forgives nothing before it. */
  #warmAt = 0;
  /** Credit in use at `#updatedAt`. It includes payments that got no answer, which only time forgives. */
  #used = 0;
  #updatedAt = 0;
  /** Units for the next payment. */
  #owed = 0;
  /** Units of payments in flight. */
  #paying = 0;
  /** Units of this account that the store has allowed. They earn credit. */
  #paid = 0;

  constructor(policy: Policy, terms: CreditTerms, key: string) {
    this.policy = policy;
    this.terms = terms;
    this.key = key;
  }

  /**
   * Brings the account to the present, and to the limits of a request. Returns false while it has a debt under other
   * limits: a faster plan must neither pay nor forgive that.
   * @param uptimeUs of the node.
   */
  update(policy: Policy, terms: CreditTerms, now: number, uptimeUs: number): boolean {
    if (policy.identity !== this.policy.identity) {
      // Long limits charge each payment, and would take hours to free the credit of a refused one.
      const isPaid = this.terms.isLong && this.#owed + this.#paying === 0;
      if (!isPaid && !this.isSettled(now)) return false;
      this.#standing = UNKNOWN;
      this.#paid = 0;
    }

    this.#forgive(now);
    this.policy = policy;
    this.terms = terms;
    this.#warmAt = now - uptimeUs + terms.warmUpUs;
    this.#baseCredit = computeBaseCredit(policy, terms, uptimeUs);
    this.#credit = this.#computeCredit(now);
    return true;
  }

  /**
   * A key can exceed the base credit, because each unit that the store allows earns it `maxOvershoot` of a unit. Under
   * long limits that needs a recent answer, and no key gets more than the store had left.
   */
  #computeCredit(now: number): number {
    const { isLong, maxCredit } = this.terms;
    const earnedByPaying = Math.min(Math.floor(this.policy.maxOvershoot * this.#paid), maxCredit);
    const fullCredit = Math.max(earnedByPaying, this.#baseCredit);
    if (!isLong) return fullCredit;
    if (this.#standing.kind === "unknown") return this.#baseCredit;

    const { decision, at } = this.#standing.answer;
    const isRecent = now < at + BACKED_US;
    return Math.min(isRecent ? fullCredit : this.#baseCredit, decision.remaining);
  }

  #forgive(now: number): void {
    const elapsedUs = Math.max(now - Math.max(this.#updatedAt, this.#warmAt), 0);
    this.#used = Math.max(this.#used - elapsedUs * this.terms.forgivenPerUs, 0);
    this.#updatedAt = now;
    // A key that is being denied pays in full, so a flood stays near the limit itself.
    if (!this.#isDenied(now)) this.#owed = Math.min(this.#owed, this.#used);
  }

  // Allowing

  hasRoom(cost: number, now: number): boolean {
    return cost === 0 || (!this.#isDenied(now) && this.#used + cost <= this.#credit);
  }

  /** Whether a part would fit into the credit, once the debt is paid. */
  couldCover({ policy, cost }: Part): boolean {
    return policy.identity === this.policy.identity && cost <= this.#credit;
  }

  /** Spends credit, and returns whether a payment is due. A single request is never due: that would save no call. */
  spend(cost: number): boolean {
    this.#used += cost;
    this.#owed += cost;
    return cost > 0 && this.#owed > Math.max(DUE_SHARE * this.#credit, cost);
  }

  /** Creates the decision for an allowed cost. Its numbers are the store's last ones, plus the debt on this node. */
  allowed(cost: number, wallClockUs: number): Decision {
    const { policy, key } = this;
    const state = freshState(policy.limits, wallClockUs);
    mapLimits(policy.limits, state, (limit, limitState) => {
      const used = Math.ceil(this.#usedInStore(limitState.index) + this.#owed + this.#paying);
      raise(limit, limitState, Math.min(used, limit.limit));
    });
    return createDecision(policy, key, state, { cost, wait: 0, source: "credit" });
  }

  /** Estimates the store's count of a limit. Units come back evenly, except in a fixed window. */
  #usedInStore(index: number): number {
    if (this.#standing.kind === "unknown") return 0;
    const { answer } = this.#standing;
    const { limitName, limit, remaining, resetAfterMs } = answer.decision;
    const leftUs = resetAt(answer) - this.#updatedAt;
    if (limitName !== this.policy.limitNames[index] || leftUs <= 0) return 0;
    const isFixed = this.policy.limits[index]!.algorithm === "fixed-window";
    return (limit - remaining) * (isFixed ? 1 : leftUs / (1_000 * resetAfterMs));
  }

  // Denying

  /**
   * Returns a denial if the store has refused the last payment, or may well refuse the one in flight. It changes
   * nothing.
   * @param isDown whether the store is unavailable. Nobody can then reset the key, so an old refusal holds.
   */
  denial(cost: number, now: number, isDown: boolean): Decision | undefined {
    const standing = this.#standing;
    if (!isLimited(standing) || cost === 0 || cost > this.#credit) return undefined;
    if (!this.#isDenied(now) && !this.#awaitsPayment(standing, cost, now)) return undefined;
    if (now >= standing.answer.at + this.terms.freshUs && !isDown) return undefined;
    const retryAt = this.#retryAt(standing, cost);
    return {
      ...standing.refusal,
      remaining: 0,
      retryAfterMs: this.policy.shadow ? 0 : Math.ceil((retryAt - now) / 1_000),
      resetAfterMs: Math.ceil((resetAt(standing.answer) - now) / 1_000),
      nearLimit: true,
      source: "credit",
    };
  }

  /** Records that a check got the denial. */
  recordDenial(cost: number): void {
    if (isLimited(this.#standing)) this.#standing.deniedUntil = this.#retryAt(this.#standing, cost);
  }

  #isDenied(now: number): boolean {
    return isLimited(this.#standing) && now < this.#standing.deniedUntil;
  }

  /**
   * A contested key without credit waits for its payment. Otherwise, a distant node would send all requests of a round
   * trip to the store, and they would take the units that the payments of other nodes need.
   */
  #awaitsPayment({ contestedUntil, answer }: Limited, cost: number, now: number): boolean {
    return this.#paying > 0 && now < Math.min(contestedUntil, resetAt(answer), this.#roomAt(cost));
  }

  /**
   * The store's wait is not enough, since other nodes may pay their debts first. So the caller also waits until time
   * has freed the credit for its cost, unless the whole limit is free earlier.
   */
  #retryAt({ answer, refusal, payAt, deniedUntil }: Limited, cost: number): number {
    const storeAt = answer.at + 1_000 * (answer.decision.retryAfterMs ?? 0);
    // The next payment needs up to one interval to be sent, and gets another for its answer.
    const nextAnswerAt = payAt + 2 * 1_000 * this.terms.intervalMs;
    // Held units may come back at any time, so their wait is only a hint.
    const freeAt = refusal.onlyHeld
      ? nextAnswerAt
      : Math.max(storeAt, nextAnswerAt, this.#roomAt(cost) + 1);
    return Math.max(Math.min(freeAt, resetAt(answer)), deniedUntil);
  }

  /** Returns when time will have freed the credit for a cost. */
  #roomAt(cost: number): number {
    return this.#updatedAt + (this.#used + cost - this.#credit) / this.terms.forgivenPerUs;
  }

  // Paying

  /** Whether the debt is more than a node may keep from the store for hours. It must then be paid, even if not due. */
  get needsFlush(): boolean {
    return this.terms.isLong && this.#owed > this.#baseCredit;
  }

  get isRefused(): boolean {
    return this.#standing.kind === "refused";
  }

  isBackingOff(now: number): boolean {
    return this.#standing.kind === "refused" && now < this.#standing.payAt && this.#isDenied(now);
  }

  /** Returns the units to pay now; 0 if there is no debt. */
  beginPayment(now: number): number {
    this.#forgive(now);
    const units = Math.min(Math.ceil(this.#owed), this.policy.maxCost);
    this.#owed = 0;
    this.#paying += units;
    return units;
  }

  /** @param decision undefined if the store gave none. It may have taken the units, so they are not sent again. */
  endPayment(units: number, decision: Decision | undefined, now: number): void {
    this.#paying -= units;
    if (decision === undefined) return;

    const answer = { decision, at: now };
    if (!isDenial(decision)) {
      this.#confirm(units, answer);
    } else if (this.terms.isLong) {
      // The store has charged the units beyond the limit, and now denies the key by itself. They free no credit.
      this.#standing = { kind: "known", answer };
    } else {
      this.#refuse(units, answer);
    }
  }

  #confirm(units: number, answer: Answer): void {
    // Time may have forgiven a part meanwhile. The payment must not free later units in its place.
    const later = Math.min(this.#owed + this.#paying, this.#used);
    this.#used = Math.max(this.#used - units, later);
    this.#paid += units;
    const before = this.#standing;
    this.#standing =
      isLimited(before) && answer.at < before.contestedUntil
        ? { ...before, kind: "contested", answer, payAt: answer.at, deniedUntil: answer.at }
        : { kind: "known", answer };
  }

  #refuse(units: number, answer: Answer): void {
    const { decision: refusal, at: now } = answer;
    const before = this.#standing;
    const refused: Limited = {
      kind: "refused",
      answer,
      refusal,
      contestedUntil: refusal.onlyHeld ? now : Math.min(now + CONTESTED_US, resetAt(answer)),
      payAt: now + (before.kind === "refused" ? this.terms.longBackoffUs : this.terms.backoffUs),
      deniedUntil: now,
    };
    // A caller may be waiting for the earlier retry time.
    const promised =
      isLimited(before) && now < before.deniedUntil ? before.deniedUntil : Number.POSITIVE_INFINITY;
    refused.deniedUntil = Math.min(promised, this.#retryAt(refused, 1));
    this.#standing = refused;
    this.#owed += units;
  }

  /** Records the store's decision on a request. The part's cost is the units that the store has taken for good. */
  observe({ policy, cost }: Part, decision: Decision, now: number): void {
    if (decision.source !== "store" || policy.identity !== this.policy.identity) return;

    // Under long limits, a denial must be kept, or the key would get the base credit right after it.
    const isAllowed = !isDenial(decision);
    if (this.isRefused || (!isAllowed && !this.terms.isLong)) return;

    if (isAllowed) this.#paid += cost;
    const before = this.#standing;
    const answer = { decision: { ...decision, key: this.key }, at: now };
    this.#standing = isLimited(before) ? { ...before, answer } : { kind: "known", answer };
  }

  // Forgetting

  /** Call it if the store's last answer may be out of date, as after a refund. */
  forgetAnswer(): void {
    this.#standing = UNKNOWN;
  }

  /** Whether the account has no credit in use, no payment in flight and no denial in force. */
  isSettled(now: number): boolean {
    this.#forgive(now);
    return this.#used + this.#paying === 0 && !this.#isDenied(now);
  }

  /** Whether the store's last answer still improves the numbers of its decisions. */
  hasNumbers(now: number): boolean {
    return this.#standing.kind !== "unknown" && now < resetAt(this.#standing.answer);
  }
}

function isLimited(standing: Standing): standing is Limited {
  return standing.kind === "refused" || standing.kind === "contested";
}

/** Returns when the whole limit is free again. */
function resetAt({ decision, at }: Answer): number {
  return at + 1_000 * decision.resetAfterMs;
}

/** Whether the limit denies the request, even if shadow mode lets it pass. */
export function isDenial({ allowed, shadow }: Decision): boolean {
  return !allowed || shadow;
}
