// Decides when a node pays its debts: the units that it has allowed on credit, and that the shared store has not
// counted yet. A payment is a check with the whole debt of one key as its cost. There are four occasions:
//
//   payLater    most of a key's credit is in use; its payment joins a batch, which is sent after a short interval
//   flushLater  a debt under a long limit, such as a daily one, would otherwise stay hidden for hours
//   payBefore   a call for the key is about to be sent
//   close       the limiter closes

import type { Decision } from "../../decisions/decision.ts";
import { wasNotRun } from "../../errors.ts";
import { scaleTimeout } from "../../platform/timeout-scale.ts";
import type { Part, StoreContext } from "../../ports/store.ts";
import { BACKGROUND, waitAtMost } from "../../ports/timer.ts";
import type { GuardedStore } from "../central/guarded-store.ts";
import type { CreditAccount } from "./credit-account.ts";
import type { LostSavings } from "./lost-savings.ts";
import { exceedsLimit } from "./standing.ts";

/** A debt under a long limit is paid within this time. */
const FLUSH_MS = 1_000;
/** A batch may be sent early, along with another call, once it is this old. */
const MIN_BATCH_AGE_US = 20_000;
/** A node that closes sends this many payments at once, and begins no further ones after MAX_CLOSE_US. */
const CLOSE_BATCH_SIZE = 400;
const MAX_CLOSE_US = 1_000_000;

interface PaymentOptions extends Pick<StoreContext, "clock" | "timer"> {
  readonly store: GuardedStore;
}

interface Batch {
  readonly accounts: Set<CreditAccount>;
  readonly intervalMs: number;
  readonly createdAt: number;
  readonly cancelTimer: () => void;
}

export class Payments {
  readonly #options: PaymentOptions;
  readonly #lostSavings: LostSavings;
  /** By interval, since that depends on the policy. */
  readonly #batches = new Map<number, Batch>();
  readonly #toFlush = new Set<CreditAccount>();
  #cancelFlushTimer: (() => void) | undefined;
  #isClosed = false;

  constructor(options: PaymentOptions, lostSavings: LostSavings) {
    this.#options = options;
    this.#lostSavings = lostSavings;
  }

  /** Pays within the account's interval, or after its backoff if the store has refused the last payment. */
  payLater(account: CreditAccount): void {
    if (this.#isClosed) return;

    const { intervalMs } = account.terms;
    const batch = this.#batches.get(intervalMs) ?? this.#beginBatch(intervalMs);
    batch.accounts.add(account);
  }

  /** Pays within FLUSH_MS, or after the outage if the store is down. */
  flushLater(account: CreditAccount): void {
    if (this.#isClosed) return;

    this.#toFlush.add(account);
    if (this.#cancelFlushTimer !== undefined) return;

    // The timer keeps the process alive, so that a job pays before it ends. But no job waits for an outage to end.
    const { store, timer } = this.#options;
    const keepsProcessAlive = !store.route(account).isUnreachable;
    this.#cancelFlushTimer = timer.after(FLUSH_MS, () => this.#flush(), { ref: keepsProcessAlive });
  }

  /** Pays now, ahead of a call for `part`. Returns a promise if that call should wait for the payment's answer. */
  payBefore(part: Part, account: CreditAccount): Promise<unknown> | undefined {
    const { store, clock, timer } = this.#options;
    const now = clock.steady();
    if (account.isBackingOff(now)) return undefined;

    const payment = this.#pay(account, now);

    // A round trip costs the store as much as dozens of payments in it, so the planned ones come along.
    for (const batch of this.#batches.values()) {
      if (now - batch.createdAt >= MIN_BATCH_AGE_US) this.#sendBatch(batch);
    }

    // A payment has a longer timeout than the request, which waits only for its own, and not at all in an outage.
    if (store.route(part).isOpen) return undefined;
    return waitAtMost(scaleTimeout(part.policy.timeoutMs), timer, payment);
  }

  /** Cancels the planned payments of an account. */
  cancel(account: CreditAccount): void {
    for (const { accounts } of this.#batches.values()) accounts.delete(account);
    this.#toFlush.delete(account);
  }

  /** Stops all timers, and pays these accounts, the last ones first. */
  async close(allAccounts: Iterable<CreditAccount>): Promise<void> {
    const { clock } = this.#options;
    const unpaid = [...allAccounts];
    this.#isClosed = true;
    this.#cancelFlushTimer?.();
    for (const { cancelTimer } of this.#batches.values()) cancelTimer();

    const deadline = clock.steady() + MAX_CLOSE_US;
    while (unpaid.length > 0 && clock.steady() < deadline) {
      const accounts = unpaid.splice(-CLOSE_BATCH_SIZE);
      await Promise.all(accounts.map((account) => this.#pay(account, clock.steady())));
    }
  }

  #beginBatch(intervalMs: number): Batch {
    const { timer, clock } = this.#options;
    const batch: Batch = {
      accounts: new Set(),
      intervalMs,
      cancelTimer: timer.after(intervalMs, () => this.#sendBatch(batch), BACKGROUND),
      createdAt: clock.steady(),
    };
    this.#batches.set(intervalMs, batch);
    return batch;
  }

  #sendBatch({ accounts, intervalMs, cancelTimer }: Batch): void {
    cancelTimer();
    this.#batches.delete(intervalMs);

    const now = this.#options.clock.steady();
    for (const account of accounts) {
      if (account.isBackingOff(now)) this.payLater(account);
      else this.#pay(account, now);
    }
  }

  /** Pays the accounts that wait for a flush. Those whose server is down stay in the set, for the next one. */
  #flush(): void {
    const { store, clock } = this.#options;
    this.#cancelFlushTimer = undefined;

    for (const account of this.#toFlush) {
      if (store.route(account).isUnreachable) this.flushLater(account);
      else this.#pay(account, clock.steady());
    }
  }

  /** Sends the debt of an account, which replaces its planned payments. During an outage, it does nothing. */
  async #pay(account: CreditAccount, now: number): Promise<void> {
    const { store, clock } = this.#options;
    const { policy, key, terms } = account;
    if (store.route(account).isUnreachable) return;

    this.cancel(account);
    const cost = account.beginPayment(now);
    if (cost === 0) return;

    let decision: Decision | undefined;
    try {
      decision = await store.background.pay({ policy, key, cost, chargeDenied: terms.isLong });
    } catch (error) {
      // The circuit breaker reports the failure.
      if (wasNotRun(error)) {
        account.postponePayment(cost);
        if (terms.isLong) this.flushLater(account);
        return;
      }
    }

    const endedAt = clock.steady();
    if (decision === undefined) account.abandonPayment(cost);
    else account.endPayment(cost, decision, endedAt);

    const wasAccepted = decision !== undefined && !exceedsLimit(decision);
    if (wasAccepted && !this.#isClosed) this.#lostSavings.countStoreUpdate(policy, terms);
  }
}
