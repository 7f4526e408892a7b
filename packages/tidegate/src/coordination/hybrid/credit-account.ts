// The credit of one key on one node: the units that the node may allow before the shared store has counted them.
//
//   spend() ──► owed ── beginPayment() ──► paying ── the store allows ──► paid
//                ▲────── the store refuses ───┘
//
// A unit uses credit until it is paid, or until time forgives it. No more than the credit is ever used, which gives the
// bounds in docs/design/credit.md. After a refusal, the node denies the key by itself; standing.ts has those rules.
//
// A *long* limit, such as 1,000 a day, is different. The store charges each payment even beyond the limit, only the
// store denies, and the units that it has left cap the credit.

import { raise } from "../../algorithms/dispatch.ts";
import { freshState } from "../../algorithms/state/key-state.ts";
import { mapLimits } from "../../algorithms/state/state.ts";
import { createDecision } from "../../decisions/create-decision.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Part } from "../../ports/store.ts";
import { type CreditTerms, computeBaseCredit } from "./credit-terms.ts";
import {
  afterAllowedPayment,
  afterDecidedRequest,
  afterRefusedPayment,
  computeRetryAt,
  isDenial,
  isDenied,
  isLimited,
  type Limited,
  resetAt,
  UNKNOWN,
} from "./standing.ts";

/** A payment is due when the debt exceeds this share of the credit. The rest lasts until the store has answered. */
const DUE_SHARE = 0.6;
/** Under long limits, a key has more than the base credit only for this long after an answer of the store. */
const RECENT_ANSWER_US = 10_000_000;

/** Each active key has an account, so it is one flat object. Times are microseconds of the steady clock. */
export class CreditAccount {
  readonly key: string;
  readonly #nodeStartedAt: number;
  #policy: Policy;
  #terms: CreditTerms;
  #standing = UNKNOWN;

  /** The size of the credit, including the part in use. */
  #credit = 0;
  /** The credit in use at `#updatedAt`. It includes payments that got no answer, which only time forgives. */
  #used = 0;
  #updatedAt = 0;

  #owed = 0;
  #paying = 0;
  #paid = 0;

  constructor(policy: Policy, key: string, terms: CreditTerms, nodeStartedAt: number) {
    this.key = key;
    this.#nodeStartedAt = nodeStartedAt;
    this.#policy = policy;
    this.#terms = terms;
  }

  get policy(): Policy {
    return this.#policy;
  }

  get terms(): CreditTerms {
    return this.#terms;
  }

  /** A key's limits change with its plan, an override or a new configuration. */
  hasLimitsOf(policy: Policy): boolean {
    return policy.identity === this.#policy.identity;
  }

  // The size of the credit

  /**
   * Brings the account to the present, and to the limits of a request. Returns false while it has a debt under other
   * limits, because a faster plan must neither pay nor forgive that debt.
   */
  tryUpdate(policy: Policy, terms: CreditTerms, now: number): boolean {
    this.forgive(now);

    if (!this.hasLimitsOf(policy)) {
      // Under long limits, even a refused payment was charged, and time would need hours to free its credit.
      const isAllCharged = this.#terms.isLong && this.#owed + this.#paying === 0;
      if (!isAllCharged && !this.isSettled(now)) return false;

      this.#standing = UNKNOWN;
      this.#paid = 0;
    }

    this.#policy = policy;
    this.#terms = terms;
    this.#credit = this.#computeCredit(now);
    return true;
  }

  /** Frees the credit that time has forgiven. It forgives nothing during the node's warm-up. */
  forgive(now: number): void {
    const warmAt = this.#nodeStartedAt + this.#terms.warmUpUs;
    const elapsedUs = Math.max(now - Math.max(this.#updatedAt, warmAt), 0);
    this.#used = Math.max(this.#used - elapsedUs * this.#terms.forgivenPerUs, 0);
    this.#updatedAt = now;

    // A key that is being denied pays in full, so that a flood stays near the limit itself.
    if (!isDenied(this.#standing, now)) this.#owed = Math.min(this.#owed, this.#used);
  }

  /** The credit that any key gets without an answer of the store. It grows with the node's uptime. */
  get #baseCredit(): number {
    return computeBaseCredit(this.#policy, this.#terms, this.#updatedAt - this.#nodeStartedAt);
  }

  /** A key can exceed the base credit, because each paid unit earns it `maxOvershoot` of a unit. */
  #computeCredit(now: number): number {
    const { isLong, maxCredit } = this.#terms;
    const baseCredit = this.#baseCredit;
    const earnedByPaying = Math.min(Math.floor(this.#policy.maxOvershoot * this.#paid), maxCredit);
    const fullCredit = Math.max(earnedByPaying, baseCredit);
    if (!isLong) return fullCredit;

    if (this.#standing.kind === "unknown") return baseCredit;
    const { decision, at } = this.#standing.answer;
    const isRecent = now < at + RECENT_ANSWER_US;
    return Math.min(isRecent ? fullCredit : baseCredit, decision.remaining);
  }

  // Allowing

  hasRoom(cost: number, now: number): boolean {
    return cost === 0 || (!isDenied(this.#standing, now) && this.#used + cost <= this.#credit);
  }

  /** Whether a part would fit into the credit, once the debt is paid. */
  couldCover({ policy, cost }: Part): boolean {
    return this.hasLimitsOf(policy) && cost <= this.#credit;
  }

  spend(cost: number): void {
    this.#used += cost;
    this.#owed += cost;
  }

  /** The numbers of the decision are an estimate: the store's last ones, plus the debt on this node. */
  createAllowedDecision(cost: number, wallClockUs: number): Decision {
    const { limits } = this.#policy;
    const state = freshState(limits, wallClockUs);
    mapLimits(limits, state, (limit, limitState) => {
      const usedInStore = this.#estimateUsedInStore(limitState.index);
      const used = Math.ceil(usedInStore + this.#owed + this.#paying);
      raise(limit, limitState, Math.min(used, limit.limit));
    });
    return createDecision(this.#policy, this.key, state, { cost, waitUs: 0, source: "credit" });
  }

  #estimateUsedInStore(limitIndex: number): number {
    if (this.#standing.kind === "unknown") return 0;

    // A decision has the numbers of only one limit.
    const { answer } = this.#standing;
    const { limitName, limit, remaining, resetAfterMs } = answer.decision;
    const untilResetUs = resetAt(answer) - this.#updatedAt;
    if (limitName !== this.#policy.limitNames[limitIndex] || untilResetUs <= 0) return 0;

    // Units come back evenly until the reset, except in a fixed window.
    const isFixedWindow = this.#policy.limits[limitIndex]?.algorithm === "fixed-window";
    const shareStillUsed = isFixedWindow ? 1 : untilResetUs / (1_000 * resetAfterMs);
    return (limit - remaining) * shareStillUsed;
  }

  // Denying

  /**
   * Returns a denial if the store has refused the last payment, or may well refuse the one in flight.
   * @param isStoreDown no node can reset the key during an outage, so even an old refusal then holds.
   */
  findDenial(cost: number, now: number, isStoreDown: boolean): Decision | undefined {
    const standing = this.#standing;
    if (!isLimited(standing) || cost === 0 || cost > this.#credit) return undefined;
    if (!isDenied(standing, now) && !this.#awaitsPayment(standing, cost, now)) return undefined;

    const isStale = now >= standing.answer.at + this.#terms.freshUs;
    if (isStale && !isStoreDown) return undefined;

    const retryAt = computeRetryAt(standing, this.#terms, this.#creditFreeAt(cost));
    return {
      ...standing.refusal,
      remaining: 0,
      retryAfterMs: this.#policy.shadow ? 0 : Math.ceil((retryAt - now) / 1_000),
      resetAfterMs: Math.ceil((resetAt(standing.answer) - now) / 1_000),
      nearLimit: true,
      source: "credit",
    };
  }

  /** Records that a request got the denial. The key stays denied until the time to retry in it. */
  recordDenial(cost: number): void {
    const standing = this.#standing;
    if (isLimited(standing)) {
      standing.deniedUntil = computeRetryAt(standing, this.#terms, this.#creditFreeAt(cost));
    }
  }

  /**
   * A contested key without credit waits for its payment. Otherwise, a distant node would send all requests of a round
   * trip to the store, and they would take the units that the payments of other nodes need.
   */
  #awaitsPayment({ contestedUntil, answer }: Limited, cost: number, now: number): boolean {
    if (this.#paying === 0) return false;
    return now < Math.min(contestedUntil, resetAt(answer), this.#creditFreeAt(cost));
  }

  /** Returns when time will have freed the credit for a cost. */
  #creditFreeAt(cost: number): number {
    const missingUnits = this.#used + cost - this.#credit;
    return this.#updatedAt + missingUnits / this.#terms.forgivenPerUs;
  }

  // Paying

  /** Call it after spend(). The debt of a single request is never due, because paying it would save no call. */
  isPaymentDueAfter(cost: number): boolean {
    return cost > 0 && this.#owed > Math.max(DUE_SHARE * this.#credit, cost);
  }

  /** Whether the debt is more than a node may keep from the store for hours. It must then be paid, even if not due. */
  get needsFlush(): boolean {
    return this.#terms.isLong && this.#owed > this.#baseCredit;
  }

  get isRefused(): boolean {
    return this.#standing.kind === "refused";
  }

  isBackingOff(now: number): boolean {
    const standing = this.#standing;
    return standing.kind === "refused" && now < standing.payAt && isDenied(standing, now);
  }

  /** Returns the units to pay now; 0 if there is no debt. */
  beginPayment(now: number): number {
    this.forgive(now);

    const units = Math.min(Math.ceil(this.#owed), this.#policy.maxCost);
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
      this.#freeCredit(units);
      this.#paid += units;
      this.#standing = afterAllowedPayment(this.#standing, answer);
    } else if (this.#terms.isLong) {
      // The store has charged the units beyond the limit, and now denies the key by itself. They free no credit.
      this.#standing = { kind: "known", answer };
    } else {
      this.#owed += units;
      this.#standing = afterRefusedPayment(
        this.#standing,
        answer,
        this.#terms,
        this.#creditFreeAt(1),
      );
    }
  }

  /** Time may have forgiven some of the paid units meanwhile. The payment must not free later units in their place. */
  #freeCredit(paidUnits: number): void {
    const laterUnits = Math.min(this.#owed + this.#paying, this.#used);
    this.#used = Math.max(this.#used - paidUnits, laterUnits);
  }

  // The store's other answers

  /** Records the store's decision on a request. The part's cost is the units that the store has taken for good. */
  observe({ policy, cost }: Part, decision: Decision, now: number): void {
    if (decision.source !== "store" || !this.hasLimitsOf(policy) || this.isRefused) return;

    // Only long limits keep a denial. Without it, the key would get the base credit right afterwards.
    const isAllowed = !isDenial(decision);
    if (!isAllowed && !this.#terms.isLong) return;

    if (isAllowed) this.#paid += cost;
    // The caller's key may be a slice that keeps a long string alive, so the answer gets the account's own.
    const answer = { decision: { ...decision, key: this.key }, at: now };
    this.#standing = afterDecidedRequest(this.#standing, answer);
  }

  /** Call it if the store's last answer may be out of date, as after a refund. */
  forgetAnswer(): void {
    this.#standing = UNKNOWN;
  }

  /** Whether the store's last answer still improves the numbers of the account's decisions. */
  hasUsefulAnswer(now: number): boolean {
    return this.#standing.kind !== "unknown" && now < resetAt(this.#standing.answer);
  }

  /** Whether no credit is in use, no payment is in flight and no denial is in force. Call forgive() first. */
  isSettled(now: number): boolean {
    return this.#used + this.#paying === 0 && !isDenied(this.#standing, now);
  }
}
