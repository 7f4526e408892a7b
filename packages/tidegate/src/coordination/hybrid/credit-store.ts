// The coordination "hybrid": this node allows requests on credit, and pays the store afterwards.

import type { Decision } from "../../decisions/decision.ts";
import { isNever, type Policy } from "../../policy/policy.ts";
import type { Awaitable } from "../../ports/awaitable.ts";
import { isPlainTake, nameOfKey, nameOfPart, partsOf } from "../../ports/parts.ts";
import type { Command, Outcome, Part, PolicyStore, TakeCommand } from "../../ports/store.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import { uncountedOutcome } from "../central/fallback/failure-answers.ts";
import type { TryAddDebt } from "../central/guarded-store.ts";
import { type CreditAccount, isDenial } from "./credit-account.ts";
import { CreditAccounts, type CreditOptions } from "./credit-accounts.ts";
import { LostSavings } from "./lost-savings.ts";

/** A part that memory can decide: its account has room, unless there is a denial. */
interface Covered {
  readonly part: Part;
  readonly account: CreditAccount;
  readonly denial: Decision | undefined;
}

/**
 * Each key has a credit on each node: the node's share of the overshoot. Time forgives a debt at the same share of the
 * limit's rate, so quiet keys never reach the store. Other keys pay in the background, which frees their credit.
 *
 * For example, a bucket of 100 is refilled at 10/s, `maxOvershoot` is 0.25, and there are five nodes. The credit is 5
 * units, and one is forgiven every 2 s. Node A allows four quick requests from memory. Within 100 ms it sends the store
 * one check with a cost of 4. If the store allows that, the credit is free again. If not, A denies the key, and tries
 * again while the key keeps sending. If the credit runs out before the answer, the store decides that request.
 *
 * Under long limits, such as 1,000 a day, a debt would stay hidden for hours. So a node allows a key at most five
 * units without asking, once its uptime has earned them. More credit needs a recent answer of the store, and is paid
 * within a second. The store charges a payment even beyond the limit, and only the store denies.
 *
 * If a limit has no credit, the store decides its request or list, as under "central".
 */
export class CreditStore implements PolicyStore {
  readonly #options: CreditOptions;
  readonly #accounts: CreditAccounts;
  readonly #lostSavings: LostSavings;
  readonly #startedAt: number;

  constructor(options: CreditOptions) {
    this.#options = options;
    this.#lostSavings = new LostSavings(options);
    this.#accounts = new CreditAccounts(options, this.#lostSavings);
    this.#startedAt = options.clock.steady();
  }

  peek(part: Part): Awaitable<Decision> {
    return this.#peekDenial(part) ?? this.#options.store.peek(part);
  }

  check(part: Part): Awaitable<Decision> {
    const { store } = this.#options;
    if (part.cost === 0) return store.check(part);
    if (this.#hasCredit(part.policy)) return this.checkNow(part) ?? this.#checkLater(part);
    // The key may have a debt under another plan.
    this.#accounts.payNow(part);
    return store.checkOrCharge(part, this.#tryAddDebt);
  }

  /** Sends the debt and the request together. If the debt takes the store's last units, the request gets credit. */
  async #checkLater(part: Part): Promise<Decision> {
    const { store, clock } = this.#options;
    const lackedCredit = this.#lacksCredit(part);

    const paid = this.#accounts.payNow(part, { wantsCredit: true });
    const [decision] = await Promise.all([store.checkOrCharge(part, this.#tryAddDebt), paid]);

    if (lackedCredit) this.#countLostSaving(part, decision);
    this.#accounts.open(part)?.observe(part, decision, clock.steady());
    return decision.allowed ? decision : (this.checkNow(part) ?? decision);
  }

  /** Whether a part needs the store because of its key's credit, and not because of a start or an outage. */
  #lacksCredit(part: Part): boolean {
    const { store, clock } = this.#options;
    const now = clock.steady();
    const hasRoom = this.#accounts.find(part)?.hasRoom(part.cost, now) ?? false;
    return !hasRoom && store.hasCountedNodes(part.policy, now);
  }

  #countLostSaving(part: Part, decision: Decision): void {
    if (decision.source !== "store" || isDenial(decision)) return;

    const terms = this.#accounts.termsOf(part.policy);
    const hasAccount = this.#accounts.find(part) !== undefined;
    this.#lostSavings.countStoreDecision(part.policy, terms, { hasAccount });
  }

  checkNow(part: Part): Decision | undefined {
    const { policy, key, cost } = part;
    const { store } = this.#options;
    if (cost === 0) return undefined;
    // While the circuit is open, only check() answers: it also charges a store that is merely slow.
    if (!this.#hasCredit(policy))
      return store.isDown(policy, key) ? undefined : store.checkNow(part);
    const [covered] = this.#cover([part]);
    return covered && this.#apply(covered);
  }

  /** Whether a policy gives this node any credit. Warns if it does not. */
  #hasCredit(policy: Policy): boolean {
    const terms = this.#accounts.termsOf(policy);
    // A limit of 0 needs no credit, and must not send the other units of its requests to the store.
    const hasCredit = policy.takesCredit && (terms.maxCredit > 0 || policy.maxCost === 0);
    if (!hasCredit) this.#lostSavings.reportNoCredit(policy, terms);
    return hasCredit;
  }

  /** Returns the parts that memory can decide. It spends nothing. */
  #cover(parts: readonly Part[]): Covered[] {
    const { store, clock } = this.#options;
    const now = clock.steady();
    this.#accounts.sweep(parts.length, now);
    const covered: Covered[] = [];
    for (const part of parts) {
      const isCertain = store.hasCountedNodes(part.policy, now);
      const account = this.#openAccount(part, now);
      if (account === undefined) continue;
      const isDown = store.isUnreachable(part);
      const denial = account.denial(part.cost, now, isDown);
      if (denial !== undefined || (isCertain && !isDown && account.hasRoom(part.cost, now)))
        covered.push({ part, account, denial });
    }
    return covered;
  }

  /** Returns a key's account, brought up to date. Undefined if memory is full, or it has a debt under other limits. */
  #openAccount(part: Part, now: number): CreditAccount | undefined {
    const account = this.#accounts.open(part);
    const terms = this.#accounts.termsOf(part.policy);
    const isUsable = account?.update(part.policy, terms, now, now - this.#startedAt);
    return isUsable ? account : undefined;
  }

  /**
   * A store that works off a backlog answers announcements late, so the nodes give no credit and the fallback decides.
   * A charge for each of those requests would keep the backlog from ending. So they become debts, as if on credit.
   */
  readonly #tryAddDebt: TryAddDebt = (part) => {
    const { store, clock } = this.#options;
    const now = clock.steady();
    if (!this.#hasCredit(part.policy) || store.hasCountedNodes(part.policy, now)) return false;

    const account = this.#openAccount(part, now);
    if (!account?.hasRoom(part.cost, now)) return false;

    this.#accounts.spend(account, part.cost);
    return true;
  };

  /** Spends the cost of a part, or records its denial. */
  #apply({ part: { cost }, account, denial }: Covered): Decision {
    if (denial === undefined) {
      this.#accounts.spend(account, cost);
      return account.allowed(cost, this.#options.clock.now());
    }
    account.recordDenial(cost);
    this.#accounts.payLater(account);
    return denial;
  }

  #peekDenial(part: Part): Decision | undefined {
    const { store, clock } = this.#options;
    const account = this.#accounts.find(part);
    if (account?.policy.identity !== part.policy.identity) return undefined;
    return account.denial(part.cost, clock.steady(), store.isUnreachable(part));
  }

  takeNow(parts: readonly Part[]): Outcome | undefined {
    if (!this.#canUseCredit(parts)) return undefined;
    const covered = this.#cover(parts);
    const isAllowed = !covered.some(isDenied);
    if (isAllowed && covered.length < parts.length) return undefined;
    const byPart = new Map(covered.map((entry) => [entry.part, entry]));
    // In shadow mode, if one of a key's units (such as tokens) is denied, its other units are not charged either.
    const denials = new Map<string, Decision>();
    for (const { part, denial } of covered) if (denial) denials.set(nameOfKey(part), denial);
    const decisions = parts.map((part) => {
      const entry = byPart.get(part);
      if (entry?.denial !== undefined) return this.#apply(entry);
      return isAllowed ? (denials.get(nameOfKey(part)) ?? this.#apply(entry!)) : undefined;
    });
    return uncountedOutcome(decisions, this.#options.clock.now());
  }

  #canUseCredit(parts: readonly Part[]): boolean {
    return parts.every((part) => this.#hasCredit(part.policy) && !needsStore(part, parts));
  }

  /** Like #checkLater(), for a list. */
  async #takeLater(take: TakeCommand): Promise<Outcome> {
    // The other parts only come along, so more credit for their policies would save nothing.
    const uncovered = this.#canUseCredit(take.parts)
      ? take.parts.filter((part) => this.#lacksCredit(part))
      : [];

    const outcome = await this.#askStore(take);

    for (const part of uncovered) this.#countLostSaving(part, outcome.decision);
    return outcome.decision.allowed ? outcome : (this.takeNow(take.parts) ?? outcome);
  }

  async #askStore(take: TakeCommand): Promise<Outcome> {
    const { store, clock } = this.#options;
    const wantsCredit = !take.record && !take.permit;
    const paid = take.parts.map((part) => this.#accounts.payNow(part, { wantsCredit }));
    const [outcome] = await Promise.all([store.takeOrCharge(take, this.#tryAddDebt), ...paid]);
    const isSpent = wantsCredit && outcome.decision.allowed;
    this.#accounts.sweep(take.parts.length, clock.steady());
    const decisions = take.parts.map((part, index) => {
      const decision = outcome.decisions[index];
      const account = this.#hasCredit(part.policy) ? this.#accounts.open(part) : undefined;
      if (decision === undefined || account === undefined) return decision;
      account.observe(isSpent ? part : { ...part, cost: 0 }, decision, clock.steady());
      // After a refused payment, this node denies the retry for longer than the store would.
      const denial = wantsCredit && !decision.allowed && this.#peekDenial(part);
      return denial ? this.#apply({ part, account, denial }) : decision;
    });
    return { ...outcome, decisions };
  }

  run(command: Command): Outcome | Promise<Outcome> {
    if (command.kind === "usage") return this.#options.store.run(command);
    if (command.kind !== "take") return this.#change(command);
    if (isPlainTake(command)) return this.takeNow(command.parts) ?? this.#takeLater(command);

    for (const { policy } of command.parts) {
      if (command.record) this.#lostSavings.reportRecord(policy);
      else if (command.chargeDenied) this.#lostSavings.reportChargeDenied(policy);
    }
    return this.#askStore(command);
  }

  /** A refund must find the units that it gives back. Each change may end a denial, unless the store is down. */
  async #change(command: Command): Promise<Outcome> {
    const { store } = this.#options;
    const parts = partsOf(command);
    if (command.kind === "reset" && command.only === undefined)
      this.#accounts.delete(nameOfPart(command.part));
    for (const part of parts) this.#accounts.payNow(part);
    try {
      return await store.run(command);
    } finally {
      for (const part of parts)
        if (!store.isDown(part.policy, part.key)) this.#accounts.find(part)?.forgetAnswer();
    }
  }

  use(policy: Policy): void {
    this.#options.store.use(policy);
    this.#hasCredit(policy);
  }

  forget(name: string): void {
    this.#options.store.forget(name);
    this.#lostSavings.forget(name);
  }

  split<P extends Part>(parts: readonly P[]): readonly (readonly P[])[] {
    return this.#options.store.split(parts);
  }

  ping(): void | Promise<void> {
    return this.#options.store.ping();
  }

  attach(telemetry: InternalTelemetry | undefined): void {
    this.#options.store.attach(telemetry);
  }

  async detach(telemetry: InternalTelemetry | undefined): Promise<void> {
    await this.#accounts.close();
    await this.#options.store.detach(telemetry);
  }
}

/** Only the store can answer a cost that is never allowed, or a peek: a request whose units all have a cost of 0. */
function needsStore(part: Part, parts: readonly Part[]): boolean {
  if (part.cost > 0) return isNever(part.policy, part.cost);
  return !parts.some((other) => other.cost > 0 && nameOfKey(other) === nameOfKey(part));
}

function isDenied({ denial }: Covered): boolean {
  return denial?.allowed === false;
}
