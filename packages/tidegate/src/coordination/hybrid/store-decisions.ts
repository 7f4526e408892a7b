// Asks the shared store about the requests that the coordination "hybrid" cannot decide from memory.
//
// Their keys may have a *debt*: units that this node has allowed on credit, and that the store has not counted yet. So
// a payment of that debt is sent just ahead of the request, in the same round trip. The store's answer then updates the
// key's account. A check has one key. A take has several parts, and charges all of them or none.

import type { Decision } from "../../decisions/decision.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import type { Outcome, Part, TakeCommand } from "../../ports/store.ts";
import type { CreditAccount } from "./credit-account.ts";
import type { CreditContext, LocalDecisions } from "./local-decisions.ts";
import { SlowStoreFallback } from "./slow-store-fallback.ts";
import { exceedsLimit } from "./standing.ts";

export class StoreDecisions {
  readonly #context: CreditContext;
  readonly #local: LocalDecisions;
  /** Passes requests on to the store, unless that is too slow to answer in time. */
  readonly #storeOrFallback: SlowStoreFallback;

  constructor(context: CreditContext, local: LocalDecisions) {
    this.#context = context;
    this.#local = local;
    this.#storeOrFallback = new SlowStoreFallback(context, local);
  }

  /** Decides a check whose policy gives no credit. */
  checkWithoutCredit(part: Part): Awaitable<Decision> {
    // The key may still have a debt from a plan that did give credit.
    this.#context.accounts.payAheadOf(part);
    return this.#storeOrFallback.check(part);
  }

  /** Decides a check that its key's credit does not cover at present. */
  async check(part: Part): Promise<Decision> {
    const { accounts, clock } = this.#context;
    const wasShortOfCredit = this.#isShortOfCredit(part);

    const payment = accounts.payAheadOf(part, { wantsCredit: true });
    const [decision] = await Promise.all([this.#storeOrFallback.check(part), payment]);

    if (wasShortOfCredit) this.#countLostSaving(part, decision);
    accounts.open(part)?.recordDecision(part.policy, decision, part.cost, clock.steady());
    if (decision.allowed) return decision;

    // The payment may have taken the store's last units. It has then freed credit, which this request can use.
    return this.#local.check(part) ?? decision;
  }

  /** Like check(), for a take that needs only a decision. */
  async takePlain(take: TakeCommand): Promise<Outcome> {
    // For the warning about low savings, count only the parts whose lack of credit has caused this call.
    const partsShortOfCredit = this.#local.canUseCreditOrWarn(take.parts)
      ? take.parts.filter((part) => this.#isShortOfCredit(part))
      : [];

    const outcome = await this.take(take);

    for (const part of partsShortOfCredit) this.#countLostSaving(part, outcome.decision);
    if (outcome.decision.allowed) return outcome;

    return this.#local.take(take.parts) ?? outcome;
  }

  /** Decides a take of any kind, and makes no second attempt on credit. */
  async take(take: TakeCommand): Promise<Outcome> {
    const { accounts, clock } = this.#context;
    const wantsCredit = !isReservation(take);

    const payments = take.parts.map((part) => accounts.payAheadOf(part, { wantsCredit }));
    const [outcome] = await Promise.all([this.#storeOrFallback.take(take), ...payments]);
    accounts.sweep(take.parts.length, clock.steady());

    const decisions: (Decision | undefined)[] = [];
    for (const [index, part] of take.parts.entries()) {
      // Charged units earn credit. But those of a denied take do not, and reserved units may come back.
      const earningUnits = wantsCredit && outcome.decision.allowed ? part.cost : 0;
      const decision = outcome.decisions[index];
      const account = this.#recordInAccount(part, decision, earningUnits);

      // After a refused payment, this node denies the key for longer than the store does. Report the longer wait.
      const mayWaitLonger = wantsCredit && account !== undefined && decision?.allowed === false;
      const localDenial = mayWaitLonger ? this.#denyLocally(part, account) : undefined;
      decisions.push(localDenial ?? decision);
    }
    return { ...outcome, decisions };
  }

  /** Records the store's decision on a part, if there is one. Returns the key's account, if it has or gets one. */
  #recordInAccount(
    part: Part,
    decision: Decision | undefined,
    earningUnits: number,
  ): CreditAccount | undefined {
    const { accounts, clock } = this.#context;
    if (!this.#local.hasCreditOrWarn(part.policy)) return undefined;

    const account = accounts.open(part);
    if (decision !== undefined) {
      account?.recordDecision(part.policy, decision, earningUnits, clock.steady());
    }
    return account;
  }

  /** Returns the account's own denial, if it has one, and records that the caller gets it. */
  #denyLocally(part: Part, account: CreditAccount): Decision | undefined {
    const denial = this.#local.peekDenial(part);
    if (denial !== undefined) this.#context.accounts.recordDenial(account, part.cost);
    return denial;
  }

  /** Whether a part needs the store because its key has too little credit, and not because of a start or an outage. */
  #isShortOfCredit(part: Part): boolean {
    const { store, accounts, clock } = this.#context;
    const now = clock.steady();
    const hasRoom = accounts.find(part)?.hasRoom(part.cost, now) ?? false;
    return !hasRoom && store.nodes.isCertain(part.policy, now);
  }

  /** Counts a request that more credit would have kept away from the store, for the warning about low savings. */
  #countLostSaving(part: Part, decision: Decision): void {
    if (decision.source !== "store" || exceedsLimit(decision)) return;

    const { accounts, lostSavings } = this.#context;
    const hasAccount = accounts.find(part) !== undefined;
    lostSavings.countStoreDecision(part.policy, accounts.termsOf(part.policy), { hasAccount });
  }
}

/** Only the store can keep the record of a take, or the permit of a concurrency limit. Credit is of no use to those. */
function isReservation({ record, permit }: TakeCommand): boolean {
  return Boolean(record || permit);
}
