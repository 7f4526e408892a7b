// The credit accounts of one node, in bounded memory, and their payments to the store.

import type { Decision } from "../../decisions/decision.ts";
import { ownCopy } from "../../policy/counted-key.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { Part, StoreContext } from "../../ports/store.ts";
import { BACKGROUND, waitAtMost } from "../../ports/timer.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import { CreditAccount } from "./credit-account.ts";

/** Size of an account with the store's last answer, besides its name. */
const ACCOUNT_BYTES = 500;
/** The due accounts are not searched more often than this. */
const ALONG_US = 20_000;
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
  readonly #accounts = new Map<string, CreditAccount>();
  #sweep = this.#accounts.entries();
  #bytes = 0;
  #isClosed = false;
  /** By `syncInterval`: the accounts that pay at its end. */
  readonly #due = new Map<number, DueAccounts>();

  constructor(options: CreditOptions) {
    this.#options = options;
  }

  find(part: Part): CreditAccount | undefined {
    return this.#accounts.size === 0 ? undefined : this.#accounts.get(nameOfPart(part));
  }

  /** Finds or adds an account. Returns undefined if memory is full: to evict another one would forgive its debt. */
  open(part: Part): CreditAccount | undefined {
    const known = this.find(part);
    if (known !== undefined || this.#isFull) return known;
    const name = ownCopy(nameOfPart(part));
    const account = new CreditAccount(part.policy, name.slice(-part.key.length));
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
      if (account === undefined) this.#sweep = this.#accounts.entries();
      else if (account.isSettled(now) && (this.#isFull || !account.hasNumbers(now)))
        this.delete(name!);
    }
  }

  /** Drops an account with its debt. */
  delete(name: string): void {
    const account = this.#accounts.get(name);
    if (account === undefined) return;
    for (const { accounts } of this.#due.values()) accounts.delete(account);
    this.#accounts.delete(name);
    this.#bytes -= bytesOf(name);
  }

  /** Pays within the `syncInterval`, or after the account's backoff. All payments of an interval share a call. */
  payLater(account: CreditAccount): void {
    const { syncIntervalMs } = account.policy;
    if (this.#isClosed || this.#due.get(syncIntervalMs)?.accounts.add(account)) return;
    const { timer, clock } = this.#options;
    const cancel = timer.after(syncIntervalMs, () => this.#payDue(syncIntervalMs), BACKGROUND);
    this.#due.set(syncIntervalMs, { accounts: new Set([account]), since: clock.steady(), cancel });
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
   * Sends the debt of a key, so that it reaches the store before the next call for that key. A denied debt is sent
   * again only to free credit for this part. Otherwise, it would take the units that the part has waited for.
   */
  payNow(part: Part, { wantsCredit = false } = {}): Promise<unknown> | undefined {
    const account = this.find(part);
    if (account === undefined) return undefined;
    if (account.isOverdue && !(wantsCredit && account.couldCover(part))) return undefined;
    const now = this.#options.clock.steady();
    if (account.isBackingOff(now)) return undefined;
    const paid = this.#pay(account, now);
    // A call costs the store as much as dozens of payments, so this one takes the others along.
    for (const [intervalMs, { since }] of this.#due)
      if (now - since >= ALONG_US) this.#payDue(intervalMs);
    // A payment has a longer timeout than the request that waits for it.
    const { store, timer } = this.#options;
    if (store.isDown(part.policy, part.key)) return undefined;
    return waitAtMost(part.policy.timeoutMs, timer, paid);
  }

  async #pay(account: CreditAccount, now: number): Promise<void> {
    const { store, clock } = this.#options;
    const { policy, key } = account;
    this.#due.get(policy.syncIntervalMs)?.accounts.delete(account);
    const cost = store.circuitOf(policy, key).isUnreachable ? 0 : account.beginPayment(now);
    if (cost === 0) return;
    let answer: Decision | undefined;
    try {
      answer = await store.pay({ policy, key, cost });
    } catch {
      // The circuit breaker reports the failure.
    }
    account.endPayment(cost, answer, clock.steady());
  }

  /** Pays all debts. */
  async close(): Promise<void> {
    const { clock } = this.#options;
    this.#isClosed = true;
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
