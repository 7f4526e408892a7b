// Decides the requests of the coordination "hybrid" from memory. A key's account on this node can allow a request if it
// has *credit* left: units that the node may allow before it reports them to the shared store. It can deny a request if
// the store has refused the last such payment. In all other cases, the methods return undefined, and the store decides.

import type { Decision } from "../../decisions/decision.ts";
import { isNever, type Policy } from "../../policy/policy.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import { nameOfKey } from "../../ports/parts.ts";
import type { Outcome, Part } from "../../ports/store.ts";
import { uncountedOutcome } from "../central/fallback/uncounted-outcomes.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import type { CreditAccount } from "./credit-account.ts";
import type { CreditAccounts } from "./credit-accounts.ts";
import type { LostSavings } from "./lost-savings.ts";

export interface CreditContext {
  readonly store: GuardedStore;
  readonly clock: SteadyClock;
  readonly accounts: CreditAccounts;
  readonly lostSavings: LostSavings;
}

/** An account's answer for a part, which is a cost for one policy and key. Nothing is spent until it is committed. */
interface Verdict {
  readonly part: Part;
  readonly account: CreditAccount;
  /** Undefined if the account has enough credit. In shadow mode, a denial still has `allowed: true`. */
  readonly denial: Decision | undefined;
}

export class LocalDecisions {
  readonly #context: CreditContext;

  constructor(context: CreditContext) {
    this.#context = context;
  }

  check(part: Part): Decision | undefined {
    const { store } = this.#context;
    if (part.cost === 0) return undefined;

    if (!this.hasCreditOrWarn(part.policy)) {
      // Only a cached denial can answer here. An open circuit is left to the caller, because the store may be merely
      // slow, and must then still be charged.
      return store.route(part).isOpen ? undefined : store.checkNow(part);
    }

    const now = this.#beginRequest(1);
    const verdict = this.#consultAccount(part, now);
    return verdict === undefined ? undefined : this.#commit(verdict);
  }

  /** Allows all parts or none. */
  take(parts: readonly Part[]): Outcome | undefined {
    if (!this.canUseCreditOrWarn(parts)) return undefined;

    const now = this.#beginRequest(parts.length);
    const verdicts = parts.map((part) => this.#consultAccount(part, now));

    // One denial is enough to deny the list, but allowing it takes a verdict on every part.
    if (verdicts.some(isEnforcedDenial)) return this.#denyList(verdicts);
    return verdicts.every((verdict) => verdict !== undefined)
      ? this.#allowList(verdicts)
      : undefined;
  }

  /** Returns the denial that a check would get, without recording it. */
  peekDenial(part: Part): Decision | undefined {
    const { store, clock, accounts } = this.#context;
    const account = accounts.find(part);
    if (!account?.hasLimitsOf(part.policy)) return undefined;

    return account.findDenial(part.cost, clock.steady(), store.route(part).isUnreachable);
  }

  /** Whether a policy gives this node any credit at the present number of nodes. If not, it warns, but only once. */
  hasCreditOrWarn(policy: Policy): boolean {
    const { accounts, lostSavings } = this.#context;
    const terms = accounts.termsOf(policy);

    // A plan may allow 0 of some unit, such as images. That must not force its requests for text to the store.
    const isZeroLimit = policy.maxCost === 0;
    const hasCredit = policy.takesCredit && (terms.maxCredit > 0 || isZeroLimit);

    if (!hasCredit) lostSavings.reportNoCredit(policy, terms);
    return hasCredit;
  }

  /** Whether credit could decide a list, given enough of it. */
  canUseCreditOrWarn(parts: readonly Part[]): boolean {
    return parts.every((part) => this.hasCreditOrWarn(part.policy) && !needsStore(part, parts));
  }

  /** Drops a few idle accounts, and keeps the node's heartbeat going. Returns the time of the request. */
  #beginRequest(keyCount: number): number {
    const { store, clock, accounts } = this.#context;
    const now = clock.steady();
    accounts.sweep(keyCount, now);
    store.nodes.wake();
    return now;
  }

  /** Opens a part's account, and returns its verdict; undefined if only the store can decide. */
  #consultAccount(part: Part, now: number): Verdict | undefined {
    const { store, accounts } = this.#context;
    const account = accounts.openUpToDate(part, now);
    if (account === undefined) return undefined;

    // Credit is divided among the nodes and must be paid back, so it needs their number and a reachable store.
    const { isUnreachable } = store.route(part);
    const canLend = store.nodes.isCertain(part.policy, now) && !isUnreachable;

    const denial = account.findDenial(part.cost, now, isUnreachable);
    const canDecide = denial !== undefined || (canLend && account.hasRoom(part.cost, now));
    return canDecide ? { part, account, denial } : undefined;
  }

  /** Spends the credit or records the denial, and returns the decision for the caller. */
  #commit({ part: { cost }, account, denial }: Verdict): Decision {
    const { clock, accounts } = this.#context;
    if (denial !== undefined) {
      accounts.recordDenial(account, cost);
      return denial;
    }

    accounts.spend(account, cost);
    return account.createAllowedDecision(cost, clock.now());
  }

  /** A denied list spends nothing, so only its denied parts get a decision. */
  #denyList(verdicts: readonly (Verdict | undefined)[]): Outcome {
    const decisions = verdicts.map((verdict) =>
      verdict?.denial === undefined ? undefined : this.#commit(verdict),
    );
    return uncountedOutcome(decisions, this.#context.clock.now());
  }

  /**
   * An allowed list may still have denials in shadow mode. If one unit of a key is denied, such as its tokens, its
   * other units are not charged either, just as if the policy were enforced.
   */
  #allowList(verdicts: readonly Verdict[]): Outcome {
    const shadowDenials = new Map<string, Decision>();
    for (const { part, denial } of verdicts) {
      if (denial !== undefined) shadowDenials.set(nameOfKey(part), denial);
    }

    const decisions = verdicts.map((verdict) => {
      if (verdict.denial !== undefined) return this.#commit(verdict);

      const denialOfOtherUnit = shadowDenials.get(nameOfKey(verdict.part));
      return denialOfOtherUnit ?? this.#commit(verdict);
    });
    return uncountedOutcome(decisions, this.#context.clock.now());
  }
}

/** Credit cannot answer a cost that exceeds the limit itself, nor a peek, in which every unit of the key costs 0. */
function needsStore(part: Part, parts: readonly Part[]): boolean {
  if (part.cost > 0) return isNever(part.policy, part.cost);

  const isKeyCharged = parts.some(
    (other) => other.cost > 0 && nameOfKey(other) === nameOfKey(part),
  );
  return !isKeyCharged;
}

function isEnforcedDenial(verdict: Verdict | undefined): boolean {
  return verdict?.denial?.allowed === false;
}
