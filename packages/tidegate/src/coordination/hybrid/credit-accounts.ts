// The credit accounts of one node, in bounded memory, and their payments to the store.

import type { Decision } from "../../decisions/decision.ts";
import { LargeMap } from "../../platform/large-map.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { Part, StoreContext } from "../../ports/store.ts";
import { BACKGROUND, waitAtMost } from "../../ports/timer.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import { CreditAccount, isDenial } from "./credit-account.ts";
import { type CreditTerms, computeCreditTerms } from "./credit-terms.ts";
import type { LostSavings } from "./lost-savings.ts";

/** Size of an account with the store's last answers, besides its name. */
const ACCOUNT_BYTES = 700;
/** Due payments are sent early, along with another call, only once they have waited for this long. */
const ALONG_US = 20_000;
/** Under long limits, a debt above the base credit is paid within this time. */
const FLUSH_MS = 1_000;
/** A node that closes sends this many payments at once, for this long at most. */
const CLOSE_BATCH = 400;
const CLOSE_US = 1_000_000;

export interface CreditOptions extends StoreContext {
  readonly store: GuardedStore;
  readonly maxBytes: number;
}

interface DueAccounts {
  readonly accounts: Set<CreditAccount>;
  readonly since: number;
  readonly cancel: () => void;
}

export class CreditAccounts {
  readonly #options: CreditOptions;
  readonly #lostSavings: LostSavings;
  readonly #accounts = new LargeMap<CreditAccount>();
  #sweep = this.#accounts.entries();
  #bytes = 0;
  #isClosed = false;
  /** By the length of an interval: the accounts that pay at its end. */
  readonly #due = new Map<number, DueAccounts>();
  /** The accounts that pay within `FLUSH_MS`. */
  readonly #unflushed = new Set<CreditAccount>();
  #cancelFlush: (() => void) | undefined;

  constructor(options: CreditOptions, lostSavings: LostSavings) {
    this.#options = options;
    this.#lostSavings = lostSavings;
  }

  termsOf(policy: Policy): CreditTerms {
    return computeCreditTerms(policy, this.#options.store.nodesOf(policy));
  }

  find(part: Part): CreditAccount | undefined {
    return this.#accounts.size === 0 ? undefined : this.#accounts.get(nameOfPart(part));
  }

  /** Finds or adds an account. Returns undefined if memory is full: to evict another one would forgive its debt. */
  open(part: Part): CreditAccount | undefined {
    const known = this.find(part);
    if (known !== undefined || this.#isFull) return known;
    const name = ownCopy(nameOfPart(part));
    const { policy, key } = part;
    const account = new CreditAccount(policy, this.termsOf(policy), name.slice(-key.length));
    this.#accounts.set(name, account);
    this.#bytes += bytesOf(name);
    return account;
  }

  get #isFull(): boolean {
    return this.#bytes >= this.#options.maxBytes;
  }

  /** Drops settled accounts, faster than a request for so many `keys` can add new ones. */
  sweep(keys: number, now: number): void {
    for (let count = 0; count < 2 * keys; count += 1) {
      const [name, account] = this.#sweep.next().value ?? [];
      if (account === undefined) {
        this.#sweep = this.#accounts.entries();
      } else if (account.isSettled(now)) {
        if (this.#isFull || !account.hasNumbers(now)) this.delete(name!);
      } else if (this.#isFull && account.terms.isLong) {
        // This debt could keep its memory for hours, and so keep the keys of all policies from getting credit.
        this.#flushLater(account);
      }
    }
  }

  /** Drops an account with its debt. */
  delete(name: string): void {
    const account = this.#accounts.get(name);
    if (account === undefined) return;
    this.#unschedule(account);
    this.#accounts.delete(name);
    this.#bytes -= bytesOf(name);
  }

  #unschedule(account: CreditAccount): void {
    for (const { accounts } of this.#due.values()) accounts.delete(account);
    this.#unflushed.delete(account);
  }

  /** Allows a cost on credit, and plans its payment. */
  spend(account: CreditAccount, cost: number): void {
    if (account.spend(cost)) this.payLater(account);
    if (account.needsFlush) this.#flushLater(account);
    this.#lostSavings.countCredit(account.policy);
  }

  /** The timer keeps the process alive, so that a job pays before it ends. It does not wait for an outage to end. */
  #flushLater(account: CreditAccount): void {
    if (this.#isClosed) return;
    const { store, timer } = this.#options;
    this.#unflushed.add(account);
    this.#cancelFlush ??= timer.after(FLUSH_MS, () => this.#flush(), {
      ref: !store.isUnreachable(account),
    });
  }

  #flush(): void {
    const { store, clock } = this.#options;
    this.#cancelFlush = undefined;
    for (const account of this.#unflushed)
      if (store.isUnreachable(account)) this.#flushLater(account);
      else void this.#pay(account, clock.steady());
  }

  /** Pays within the account's interval, or after its backoff. All payments of an interval share a call. */
  payLater(account: CreditAccount): void {
    const { intervalMs } = account.terms;
    if (this.#isClosed || this.#due.get(intervalMs)?.accounts.add(account)) return;
    const { timer, clock } = this.#options;
    const cancel = timer.after(intervalMs, () => this.#payDue(intervalMs), BACKGROUND);
    this.#due.set(intervalMs, { accounts: new Set([account]), since: clock.steady(), cancel });
  }

  #payDue(intervalMs: number): void {
    const { accounts, cancel } = this.#due.get(intervalMs)!;
    cancel();
    this.#due.delete(intervalMs);
    const now = this.#options.clock.steady();
    for (const account of accounts)
      if (account.isBackingOff(now)) this.payLater(account);
      else void this.#pay(account, now);
  }

  /**
   * Sends the debt of a key, so that it reaches the store before the next call for that key. A refused debt is sent
   * again only to free credit for this part. Otherwise, it would take the units that the part has waited for.
   */
  payNow(part: Part, { wantsCredit = false } = {}): Promise<unknown> | undefined {
    const account = this.find(part);
    if (account === undefined) return undefined;
    if (account.isRefused && !(wantsCredit && account.couldCover(part))) return undefined;
    const now = this.#options.clock.steady();
    if (account.isBackingOff(now)) return undefined;
    const paid = this.#pay(account, now);
    // One call costs the store as much as dozens of payments in it, so send the other due payments now too.
    for (const [intervalMs, { since }] of this.#due)
      if (now - since >= ALONG_US) this.#payDue(intervalMs);
    // A payment has a longer timeout than the request that waits for it.
    const { store, timer } = this.#options;
    if (store.isDown(part.policy, part.key)) return undefined;
    return waitAtMost(part.policy.timeoutMs, timer, paid);
  }

  async #pay(account: CreditAccount, now: number): Promise<void> {
    const { store, clock } = this.#options;
    const { policy, key, terms } = account;
    if (store.isUnreachable(account)) return;
    this.#unschedule(account);
    const cost = account.beginPayment(now);
    if (cost === 0) return;
    let answer: Decision | undefined;
    try {
      answer = await store.pay({ policy, key, cost, chargeDenied: terms.isLong });
    } catch {
      // The circuit breaker reports the failure.
    }
    account.endPayment(cost, answer, clock.steady());

    const wasAccepted = answer !== undefined && !isDenial(answer);
    if (wasAccepted && !this.#isClosed) this.#lostSavings.countStoreUpdate(policy, terms);
  }

  /** Pays all debts. */
  async close(): Promise<void> {
    const { clock } = this.#options;
    this.#isClosed = true;
    this.#cancelFlush?.();
    for (const { cancel } of this.#due.values()) cancel();
    const accounts = [...this.#accounts.values()];
    const deadline = clock.steady() + CLOSE_US;
    while (accounts.length > 0 && clock.steady() < deadline) {
      const batch = accounts.splice(-CLOSE_BATCH);
      await Promise.all(batch.map((account) => this.#pay(account, clock.steady())));
    }
  }
}

function bytesOf(name: string): number {
  return ACCOUNT_BYTES + 2 * name.length;
}
