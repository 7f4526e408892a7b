// The credit of one key on one node. Times are microseconds of the steady clock.

import { raise } from "../../algorithms/dispatch.ts";
import { freshState } from "../../algorithms/key-state.ts";
import { mapLimits } from "../../algorithms/state.ts";
import { createDecision, type Decision } from "../../decisions/decision.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Part } from "../../ports/store.ts";
import { type CreditTerms, USEFUL_CREDIT } from "./credit-terms.ts";

/** A payment is due when the debt exceeds this part of the credit. The rest lasts until the store has answered. */
const DUE_SHARE = 0.6;
/** Under long limits, a node gives credit only for this long after an answer of the store. */
const BACKED_US = 10_000_000;
/** After a denied payment, nodes are assumed to compete for the key's units for this time. */
const CONTESTED_US = 2_000_000;

/**
 * Invariant: each allowed unit was paid, was forgiven, or is in use, and no more than the credit is in use. That gives
 * the bounds of docs/design/credit.md.
 */
export class CreditAccount {
  policy: Policy;
  terms: CreditTerms;
  readonly key: string;
  /** Credit that is set aside for lists which wait for their other parts. */
  held = 0;
  #credit = 0;
  /** Units of this account that the store has allowed. They earn credit. */
  #paid = 0;
  /** Credit in use at `#at`. It includes payments that got no answer, which only time forgives. */
  #used = 0;
  #at = 0;
  /** Units for the next payment, and units of payments in flight. */
  #debt = 0;
  #paying = 0;
  /** The store's answer to the last payment. */
  #answer: Decision | undefined;
  #answeredAt = 0;
  /** The store's answer to the last denied payment. */
  #refusal: Decision | undefined;
  #nextPaymentAt = 0;
  #contestedUntil = Number.NEGATIVE_INFINITY;
  /** The retry time given in the key's last denial. Only a further request can postpone it. */
  #deniedUntil = Number.NEGATIVE_INFINITY;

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
      if (!this.isSettled(now)) return false;
      this.forgetAnswer();
      this.#paid = 0;
    }
    this.#forgive(now);
    this.policy = policy;
    this.terms = terms;
    this.#credit = Math.min(Math.floor(this.#earnedCredit(now, uptimeUs)), terms.maxCredit);
    return true;
  }

  /**
   * A process that ends may take its debts with it, so the next one must not begin with the whole credit. It earns
   * credit with each unit that the store allows and, under short limits, with time.
   */
  #earnedCredit(now: number, uptimeUs: number): number {
    const { maxOvershoot, minCredit } = this.policy;
    const { isLong, forgivenPerUs } = this.terms;
    const earned = maxOvershoot * this.#paid;
    if (!isLong) return Math.max(earned, forgivenPerUs * uptimeUs, USEFUL_CREDIT, minCredit);
    const answer = now < this.#answeredAt + BACKED_US ? this.#answer : undefined;
    return Math.min(earned, answer?.remaining ?? 0);
  }

  #forgive(now: number): void {
    this.#used = Math.max(this.#used - (now - this.#at) * this.terms.forgivenPerUs, 0);
    this.#at = now;
    // A key that is being denied pays in full, so a flood stays near the limit itself.
    if (now >= this.#deniedUntil) this.#debt = Math.min(this.#debt, this.#used);
  }

  /** Call it if the store's last answer may be out of date, as after a refund. */
  forgetAnswer(): void {
    this.#answer = undefined;
    this.#contestedUntil = Number.NEGATIVE_INFINITY;
    this.#deniedUntil = Number.NEGATIVE_INFINITY;
  }

  /** Whether the store has denied the last payment. */
  get isOverdue(): boolean {
    return this.#answer !== undefined && isDenial(this.#answer);
  }

  /** Whether a part would fit into the credit, once the debt is paid. */
  couldCover({ policy, cost }: Part): boolean {
    return policy.identity === this.policy.identity && cost <= this.#credit;
  }

  /** Records the store's decision on a request. The part's cost is the units that the store has taken for good. */
  observe({ policy, cost }: Part, decision: Decision, now: number): void {
    if (decision.source !== "store" || policy.identity !== this.policy.identity) return;
    if (isDenial(decision) && this.terms.isLong) this.forgetAnswer();
    if (isDenial(decision) || this.isOverdue) return;
    this.#paid += cost;
    this.#answer = { ...decision, key: this.key };
    this.#answeredAt = now;
  }

  hasRoom(cost: number, now: number): boolean {
    return (
      cost === 0 || (now >= this.#deniedUntil && this.#used + this.held + cost <= this.#credit)
    );
  }

  /** Spends credit, and returns whether a payment is due. A single request is never due: that would save no call. */
  spend(cost: number): boolean {
    this.#used += cost;
    this.#debt += cost;
    return cost > 0 && this.#debt > Math.max(DUE_SHARE * this.#credit, cost);
  }

  /** Creates the decision for an allowed cost. Its numbers are the store's last ones, plus the debt on this node. */
  allowed(cost: number, wallClockUs: number): Decision {
    const { policy, key } = this;
    const state = freshState(policy.limits, wallClockUs);
    mapLimits(policy.limits, state, (limit, limitState) => {
      const used = Math.ceil(this.#usedInStore(limitState.index) + this.#debt + this.#paying);
      raise(limit, limitState, Math.min(used, limit.limit));
    });
    return createDecision(policy, key, state, { cost, wait: 0, source: "lease" });
  }

  /** Estimates the store's count of a limit. Units come back evenly, except in a fixed window. */
  #usedInStore(index: number): number {
    const answer = this.#answer;
    if (answer === undefined || answer.limitName !== this.policy.limitNames[index]) return 0;
    const leftUs = this.#resetAt - this.#at;
    if (leftUs <= 0) return 0;
    const isFixed = this.policy.limits[index]!.algorithm === "fixed-window";
    return (
      (answer.limit - answer.remaining) * (isFixed ? 1 : leftUs / (1_000 * answer.resetAfterMs))
    );
  }

  get #resetAt(): number {
    return this.#answeredAt + 1_000 * (this.#answer?.resetAfterMs ?? 0);
  }

  /**
   * Returns a denial if the store has denied the last payment, or may well deny the one in flight. It changes nothing.
   * @param isDown whether the store is unavailable. Nobody can then reset the key, so an old denial holds.
   */
  denial(cost: number, now: number, isDown: boolean): Decision | undefined {
    if (!this.#isDenying(cost, now) || cost === 0 || cost > this.#credit) return undefined;
    if (now >= this.#answeredAt + this.terms.freshUs && !isDown) return undefined;
    const retryAt = Math.max(this.#retryAt(cost), this.#deniedUntil);
    return {
      ...this.#refusal!,
      remaining: 0,
      retryAfterMs: this.policy.shadow ? 0 : Math.ceil((retryAt - now) / 1_000),
      resetAfterMs: Math.ceil((this.#resetAt - now) / 1_000),
      nearLimit: true,
      source: "lease",
    };
  }

  /**
   * A contested key without credit waits for its payment. Otherwise, a distant node would send all requests of a round
   * trip to the store, and they would take the units that the payments of other nodes need.
   */
  #isDenying(cost: number, now: number): boolean {
    if (now < this.#deniedUntil) return true;
    const isContested = now < this.#contestedUntil && now < this.#resetAt;
    return isContested && this.#paying > 0 && now < this.#roomAt(cost);
  }

  /** Returns when time will have freed the credit for a cost. */
  #roomAt(cost: number): number {
    return this.#at + (this.#used + cost - this.#credit) / this.terms.forgivenPerUs;
  }

  /** Records that a check got the denial. */
  deny(cost: number): void {
    // The denial may have ended while a list waited for its other parts.
    if (!this.#isDenying(cost, this.#at)) return;
    this.#deniedUntil = Math.max(this.#retryAt(cost), this.#deniedUntil);
  }

  /**
   * The store's wait is not enough, since other nodes may pay their debts first. So the caller also waits until time
   * has freed the credit for its cost, unless the whole limit is free earlier.
   */
  #retryAt(cost: number): number {
    const storeAt = this.#answeredAt + 1_000 * (this.#answer!.retryAfterMs ?? 0);
    const nextAnswerAt = this.#nextPaymentAt + 2_000 * this.terms.intervalMs;
    // Held units may come back at any time, so their wait is only a hint.
    if (this.#refusal!.onlyHeld) return Math.min(nextAnswerAt, this.#resetAt);
    return Math.min(Math.max(storeAt, nextAnswerAt, this.#roomAt(cost) + 1), this.#resetAt);
  }

  isBackingOff(now: number): boolean {
    return now < this.#deniedUntil && now < this.#nextPaymentAt;
  }

  /** Returns the units to pay now; 0 if there is no debt. */
  beginPayment(now: number): number {
    this.#forgive(now);
    const units = Math.min(Math.ceil(this.#debt), this.policy.maxCost);
    this.#debt = 0;
    this.#paying += units;
    return units;
  }

  /** @param answer undefined if the store gave none. It may have taken the units, so they are not sent again. */
  endPayment(units: number, answer: Decision | undefined, now: number): void {
    this.#paying -= units;
    if (answer === undefined) return;
    if (!isDenial(answer)) this.#confirm(units, answer, now);
    // The store has charged the units beyond the limit, and now denies the key by itself. They free no credit.
    else if (this.terms.isLong) this.forgetAnswer();
    else this.#keepDebt(units, answer, now);
  }

  #confirm(units: number, answer: Decision, now: number): void {
    // Time may have forgiven a part meanwhile. The payment must not free later units in its place.
    const later = Math.min(this.#debt + this.#paying, this.#used);
    this.#used = Math.max(this.#used - units, later);
    this.#paid += units;
    this.#nextPaymentAt = now;
    this.#answer = answer;
    this.#answeredAt = now;
    this.#deniedUntil = Number.NEGATIVE_INFINITY;
  }

  #keepDebt(units: number, refusal: Decision, now: number): void {
    const { backoffUs, longBackoffUs } = this.terms;
    this.#nextPaymentAt = now + (this.isOverdue ? longBackoffUs : backoffUs);
    this.#debt += units;
    this.#answer = this.#refusal = refusal;
    this.#answeredAt = now;
    this.#contestedUntil = refusal.onlyHeld ? now : Math.min(now + CONTESTED_US, this.#resetAt);
    const promised = now < this.#deniedUntil ? this.#deniedUntil : Number.POSITIVE_INFINITY;
    this.#deniedUntil = Math.min(promised, this.#retryAt(1));
  }

  /** Whether the account has no credit in use, no payment in flight and no denial in force. */
  isSettled(now: number): boolean {
    this.#forgive(now);
    return this.#used + this.held + this.#paying === 0 && now >= this.#deniedUntil;
  }

  /** Whether the store's last answer still improves the numbers of its decisions. */
  hasNumbers(now: number): boolean {
    return this.#answer !== undefined && now < this.#resetAt;
  }
}

function isDenial({ allowed, shadow }: Decision): boolean {
  return !allowed || shadow;
}
