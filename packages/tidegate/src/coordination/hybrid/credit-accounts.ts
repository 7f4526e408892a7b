// The credit accounts of one node under the coordination "hybrid", in bounded memory. A key's account has its *debt*:
// the units that this node has allowed on credit, and must still pay to the shared store.
//
// No account with a debt is ever evicted, because that would forgive the debt. If memory is full, new keys get no
// account, and the store decides their requests. A *part* is the cost of a request for one policy and key.

import { LargeMap } from "../../platform/large-map.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { Part, StoreContext } from "../../ports/store.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import { CreditAccount } from "./credit-account.ts";
import { type CreditTerms, computeCreditTerms } from "./credit-terms.ts";
import type { LostSavings } from "./lost-savings.ts";
import { Payments } from "./payments.ts";

/** The heap size of an account with the store's last answers, without its name. */
const ACCOUNT_BYTES = 700;
/** Each key of a request may add one account, so a sweep that visits two keeps ahead. */
const SWEEP_STEPS_PER_KEY = 2;
/**
 * A sweep spares an account for this long after its last update, while half of the memory is free. Under a large
 * limit, time forgives a debt before the key's next request, and a new account for each took a third of a check.
 */
const SPARE_US = 1_000_000;

export interface CreditOptions extends StoreContext {
  readonly store: GuardedStore;
  readonly maxBytes: number;
}

/** Times are microseconds of the steady clock. */
export class CreditAccounts {
  readonly #options: CreditOptions;
  readonly #lostSavings: LostSavings;
  readonly #payments: Payments;
  readonly #startedAt: number;
  /** By "policy:key". */
  readonly #accounts = new LargeMap<CreditAccount>();
  #sweepCursor = this.#accounts.entries();
  #bytes = 0;

  constructor(options: CreditOptions, lostSavings: LostSavings) {
    this.#options = options;
    this.#lostSavings = lostSavings;
    this.#payments = new Payments(options, lostSavings);
    this.#startedAt = options.clock.steady();
  }

  /** Returns the terms of a policy's credit, for the present number of nodes. */
  termsOf(policy: Policy): CreditTerms {
    return computeCreditTerms(policy, this.#options.store.nodes.countOf(policy));
  }

  find(part: Part): CreditAccount | undefined {
    // For speed: without any account, the name need not be built.
    return this.#accounts.size === 0 ? undefined : this.#accounts.get(nameOfPart(part));
  }

  /** Finds or adds an account. Returns undefined if memory is full. */
  open(part: Part): CreditAccount | undefined {
    const known = this.find(part);
    if (known !== undefined) return known;
    if (this.#isFull) return undefined;

    // The caller's key may be a slice that keeps a long string alive. So copy the name, and take the key from the copy.
    const name = ownCopy(nameOfPart(part));
    const key = name.slice(-part.key.length);

    const account = new CreditAccount(part.policy, key, this.termsOf(part.policy), this.#startedAt);
    this.#accounts.set(name, account);
    this.#bytes += bytesOf(name);
    return account;
  }

  /** Like open(), with the credit as of `now`. Also returns undefined if the key has a debt under other limits. */
  openUpToDate(part: Part, now: number): CreditAccount | undefined {
    const account = this.open(part);
    const isUpToDate = account?.tryUpdate(part.policy, this.termsOf(part.policy), now);
    return isUpToDate ? account : undefined;
  }

  /** Drops a key's account with its debt. */
  delete(part: Part): void {
    const name = nameOfPart(part);
    const account = this.#accounts.get(name);
    if (account !== undefined) this.#remove(name, account);
  }

  // Debts

  /** Allows a cost on credit, and plans its payment. */
  spend(account: CreditAccount, cost: number): void {
    const isDue = account.spend(cost) === "payment due";
    if (isDue) this.#payments.payLater(account);
    if (account.needsFlush) this.#payments.flushLater(account);

    this.#lostSavings.countCredit(account.policy);
  }

  /** Records that a request got the account's denial. While requests keep coming, the refused payment is retried. */
  recordDenial(account: CreditAccount, cost: number): void {
    account.recordDenial(cost);
    this.#payments.payLater(account);
  }

  /**
   * Sends the debt of a key, so that it reaches the store before the call for this part. A debt that the store has
   * refused before is only sent if that can help the part.
   * @param wantsCredit whether the part could use the credit that the payment frees.
   * @returns a promise if the payment is worth waiting for. It resolves within the policy's timeout.
   */
  payAheadOf(part: Part, { wantsCredit = false } = {}): Promise<unknown> | undefined {
    const account = this.find(part);
    if (account === undefined) return undefined;

    // A refused debt would take the units that this part has waited for. Send it only if the part then gets credit.
    const canHelpPart = wantsCredit && account.couldCover(part);
    if (account.isRefused && !canHelpPart) return undefined;

    return this.#payments.payBefore(part, account);
  }

  /** Pays all debts, as far as time allows. */
  close(): Promise<void> {
    return this.#payments.close(this.#accounts.values());
  }

  // Memory

  /** Visits the next few accounts, and drops those that are no longer needed. Call it with the keys of each request. */
  sweep(keyCount: number, now: number): void {
    for (let step = 0; step < SWEEP_STEPS_PER_KEY * keyCount; step += 1) {
      const next = this.#sweepCursor.next();
      if (next.done) {
        this.#sweepCursor = this.#accounts.entries();
      } else {
        const [name, account] = next.value;
        this.#sweepAccount(name, account, now);
      }
    }
  }

  #sweepAccount(name: string, account: CreditAccount, now: number): void {
    const isRecent = now - account.updatedAt < SPARE_US;
    if (isRecent && 2 * this.#bytes < this.#options.maxBytes) return;

    account.forgive(now);
    if (account.isSettled) {
      if (this.#isFull || !account.hasUsefulAnswer(now)) this.#remove(name, account);
    } else if (this.#isFull && account.terms.isLong) {
      // Under a long limit, time would need hours to forgive this debt, and no new key would get credit meanwhile.
      this.#payments.flushLater(account);
    }
  }

  #remove(name: string, account: CreditAccount): void {
    this.#payments.cancel(account);
    this.#accounts.delete(name);
    this.#bytes -= bytesOf(name);
  }

  get #isFull(): boolean {
    return this.#bytes >= this.#options.maxBytes;
  }
}

/** A character takes up to two bytes. */
function bytesOf(name: string): number {
  return ACCOUNT_BYTES + 2 * name.length;
}
