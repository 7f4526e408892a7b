// Asks the shared store about the requests that the coordination "hybrid" cannot decide from memory.
//
// Their keys may have a *debt*: units that this node has allowed on credit, and that the store has not counted yet. So
// a payment of that debt is sent just ahead of the request, in the same round trip. The store's answer then updates the
// key's account. A check has one key. A take has several parts, and charges all of them or none.

import type { Decision } from "../../decisions/decision.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import type { Outcome, Part, TakeCommand } from "../../ports/store.ts";
import type { CreditContext, LocalDecisions } from "./local-decisions.ts";
import { SlowStoreFallback } from "./slow-store-fallback.ts";
import { isDenial } from "./standing.ts";

export class StoreDecisions {
  readonly #context: CreditContext;
  readonly #local: LocalDecisions;
  readonly #store: SlowStoreFallback;

  constructor(context: CreditContext, local: LocalDecisions) {
    this.#context = context;
    this.#local = local;
    this.#store = new SlowStoreFallback(context, local);
  }

  /** Decides a check whose policy gives no credit. */
  checkWithoutCredit(part: Part): Awaitable<Decision> {
    // The key may still have a debt from a plan that did give credit.
    this.#context.accounts.payNow(part);
    return this.#store.check(part);
  }

  /** Decides a check that its key's credit does not cover at present. */
  async check(part: Part): Promise<Decision> {
    const { accounts, clock } = this.#context;
    const wasShortOfCredit = this.#isShortOfCredit(part);

    const payment = accounts.payNow(part, { wantsCredit: true });
    const [decision] = await Promise.all([this.#store.check(part), payment]);

    if (wasShortOfCredit) this.#countLostSaving(part, decision);
    accounts.open(part)?.observe(part, decision, clock.steady());
    if (decision.allowed) return decision;

    // The payment may have taken the store's last units. It has then freed credit, which this request can use.
    return this.#local.check(part) ?? decision;
  }

  /** Like check(), for a take that needs only a decision. */
  async takePlain(take: TakeCommand): Promise<Outcome> {
    // Parts with enough credit only come along, so their policies have not lost a saving.
    const shortParts = this.#local.canUseCreditOrWarn(take.parts)
      ? take.parts.filter((part) => this.#isShortOfCredit(part))
      : [];

    const outcome = await this.take(take);

    for (const part of shortParts) this.#countLostSaving(part, outcome.decision);
    if (outcome.decision.allowed) return outcome;

    return this.#local.take(take.parts) ?? outcome;
  }

  /** Decides a take of any kind, and makes no second attempt on credit. */
  async take(take: TakeCommand): Promise<Outcome> {
    const { accounts, clock } = this.#context;
    // Only the store keeps records and permits, so credit is of no use to a take that needs one.
    const wantsCredit = !take.record && !take.permit;

    const payments = take.parts.map((part) => accounts.payNow(part, { wantsCredit }));
    const [outcome] = await Promise.all([this.#store.take(take), ...payments]);
    accounts.sweep(take.parts.length, clock.steady());

    // Charged units earn credit. But a recorded answer may be a replay, and held units may come back.
    const earnsCredit = wantsCredit && outcome.decision.allowed;

    const decisions = take.parts.map((part, index) => {
      const decision = outcome.decisions[index];
      const account = this.#local.hasCreditOrWarn(part.policy) ? accounts.open(part) : undefined;
      if (decision === undefined || account === undefined) return decision;

      account.observe(earnsCredit ? part : { ...part, cost: 0 }, decision, clock.steady());
      if (decision.allowed || !wantsCredit) return decision;

      // After a refused payment, this node denies the key for longer than the store does. Report the longer wait.
      const localDenial = this.#local.peekDenial(part);
      if (localDenial !== undefined) accounts.recordDenial(account, part.cost);
      return localDenial ?? decision;
    });
    return { ...outcome, decisions };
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
    if (decision.source !== "store" || isDenial(decision)) return;

    const { accounts, lostSavings } = this.#context;
    const hasAccount = accounts.find(part) !== undefined;
    lostSavings.countStoreDecision(part.policy, accounts.termsOf(part.policy), { hasAccount });
  }
}
