// The coordination "hybrid" with `maxOvershoot`: this node allows requests on credit, and pays the store afterwards.

import type { Decision } from "../../decisions/decision.ts";
import { invalid, show } from "../../options/problem.ts";
import { takesCredit } from "../../policy/coordination-rules.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Eventual } from "../../ports/eventual.ts";
import { isPlainTake, nameOfKey, nameOfPart, partsOf, withoutUnit } from "../../ports/parts.ts";
import {
  type Command,
  type Outcome,
  type Part,
  type PolicyStore,
  SPLIT_AGAIN,
  type TakeCommand,
} from "../../ports/store.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import { uncountedOutcome } from "../central/failure-answers.ts";
import type { CreditAccount } from "./credit-account.ts";
import { CreditAccounts, type CreditOptions } from "./credit-accounts.ts";
import { areLeasable } from "./lease-lists.ts";
import type { LeasingStore } from "./leasing-store.ts";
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
 * Under long limits, such as 1,000 a day, a debt would stay hidden for hours. So credit needs a recent answer of the
 * store, each debt is paid within a second, and the store charges it even beyond the limit. Only the store denies.
 *
 * Limits without credit go to the LeasingStore below.
 */
export class CreditStore implements PolicyStore {
  readonly #options: CreditOptions;
  readonly #leases: LeasingStore;
  readonly #accounts: CreditAccounts;
  readonly #lostSavings: LostSavings;
  readonly #startedAt: number;

  constructor(leases: LeasingStore, options: CreditOptions) {
    this.#options = options;
    this.#leases = leases;
    this.#accounts = new CreditAccounts(options);
    this.#lostSavings = new LostSavings(options.telemetry);
    this.#startedAt = options.clock.steady();
  }

  decide(
    policy: Policy,
    key: string,
    cost: number,
    consume: boolean,
    maxQueueMs?: number,
  ): Eventual<Decision> {
    if (!policy.leasable) this.#lostSavings.reportLimits(policy);
    if (policy.maxOvershoot === 0)
      return this.#leases.decide(policy, key, cost, consume, maxQueueMs);
    const part = { policy, key, cost, maxQueueMs };
    if (!consume || cost === 0)
      return this.#peekDenial(part) ?? this.#leases.decide(policy, key, cost, consume, maxQueueMs);
    if (this.#hasCredit(policy))
      return this.decideNow(policy, key, cost) ?? this.#decideLater(part);
    this.#accounts.payNow(part);
    return this.#leases.decide(policy, key, cost, true, maxQueueMs);
  }

  /** Sends the debt and the request together. If the debt takes the store's last units, the request gets credit. */
  async #decideLater(part: Part): Promise<Decision> {
    const { policy, key, cost } = part;
    const { store, clock } = this.#options;
    const paid = this.#accounts.payNow(part, { wantsCredit: true });
    const [decision] = await Promise.all([store.check(part), paid]);
    this.#accounts.open(part)?.observe(part, decision, clock.steady());
    return decision.allowed ? decision : (this.decideNow(policy, key, cost) ?? decision);
  }

  decideNow(policy: Policy, key: string, cost: number): Decision | undefined {
    if (cost === 0 || !this.#hasCredit(policy)) return this.#leases.decideNow(policy, key, cost);
    const [covered] = this.#cover([{ policy, key, cost }]);
    return covered && this.#apply(covered);
  }

  /** Whether a policy gives this node any credit. Warns if the credit is too small to be useful. */
  #hasCredit(policy: Policy): boolean {
    if (policy.maxOvershoot === 0 || !takesCredit(policy)) return false;
    // A limit of 0 needs no credit, and must not send the other units of its requests to the store.
    if (policy.maxCost === 0) return true;
    const terms = this.#accounts.termsOf(policy);
    if (terms.maxCredit < 2 && policy.minCredit === 0)
      this.#lostSavings.reportCredit(policy, terms);
    return terms.maxCredit > 0;
  }

  /** Returns the parts that memory can decide. It spends nothing. */
  #cover(parts: readonly Part[]): Covered[] {
    const { store, clock } = this.#options;
    const now = clock.steady();
    this.#accounts.sweep(parts.length, now);
    const covered: Covered[] = [];
    for (const part of parts) {
      const isCertain = store.hasCountedNodes(part.policy, now);
      const account = this.#accounts.open(part);
      const terms = this.#accounts.termsOf(part.policy);
      if (!account?.update(part.policy, terms, now, now - this.#startedAt)) continue;
      const isDown = store.isUnreachable(part);
      const denial = account.denial(part.cost, now, isDown);
      if (denial !== undefined || (isCertain && !isDown && account.hasRoom(part.cost, now)))
        covered.push({ part, account, denial });
    }
    return covered;
  }

  /** Spends the cost of a part, or records its denial. */
  #apply({ part: { cost }, account, denial }: Covered): Decision {
    if (denial === undefined) {
      this.#accounts.spend(account, cost);
      return account.allowed(cost, this.#options.clock.now());
    }
    account.deny(cost);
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
    const onCredit = parts.filter(({ policy }) => this.#hasCredit(policy));
    if (onCredit.length === 0) return this.#leases.takeNow(parts);
    if (!areLeasable(parts)) return undefined;
    const covered = this.#cover(onCredit);
    if (covered.some(isDenied) || covered.length === parts.length)
      return this.#finish(parts, covered);
    if (covered.length < onCredit.length) return undefined;
    const leased = this.#leases.takeNow(parts.filter((part) => !onCredit.includes(part)));
    return leased && this.#finish(parts, covered, leased);
  }

  /** Decides a list that memory could not. Its credit is set aside while its other parts wait for leases. */
  async #takeLater(parts: readonly Part[]): Promise<Outcome> {
    const onCredit = parts.filter(({ policy }) => this.#hasCredit(policy));
    const others = parts.filter((part) => !onCredit.includes(part));
    const covered = this.#cover(onCredit);
    if (covered.length < onCredit.length || others.length === 0 || !areLeasable(others)) {
      if (this.#options.store.split(parts).length > 1) throw SPLIT_AGAIN;
      const outcome = await this.#askStore({ kind: "take", parts });
      return outcome.decision.allowed ? outcome : (this.takeNow(parts) ?? outcome);
    }
    for (const { account, part } of covered) account.held += part.cost;
    try {
      return this.#finish(parts, covered, await this.#leases.run({ kind: "take", parts: others }));
    } finally {
      for (const { account, part } of covered) account.held -= part.cost;
    }
  }

  /** Spends the credit of a list, unless a part is denied. @param others the outcome of the parts without credit. */
  #finish(parts: readonly Part[], covered: readonly Covered[], others?: Outcome): Outcome {
    const isAllowed = !covered.some(isDenied) && others?.decision.allowed !== false;
    const byPart = new Map(covered.map((entry) => [entry.part, entry]));
    // In shadow mode, if one of a key's units (such as tokens) is denied, its other units are not charged either.
    const denials = new Map<string, Decision>();
    for (const { part, denial } of covered) if (denial) denials.set(nameOfKey(part), denial);
    const ofOthers = others?.decisions.values();
    const decisions = parts.map((part) => {
      const entry = byPart.get(part);
      if (entry === undefined) return ofOthers?.next().value;
      if (entry.denial !== undefined) return this.#apply(entry);
      return isAllowed ? (denials.get(nameOfKey(part)) ?? this.#apply(entry)) : undefined;
    });
    return uncountedOutcome(decisions, this.#options.clock.now());
  }

  async #askStore(take: TakeCommand): Promise<Outcome> {
    const { clock } = this.#options;
    const wantsCredit = !take.record && !take.permit;
    const paid = take.parts.map((part) => this.#accounts.payNow(part, { wantsCredit }));
    const [outcome] = await Promise.all([this.#leases.askStore(take), ...paid]);
    const isSpent = wantsCredit && outcome.decision.allowed;
    this.#accounts.sweep(take.parts.length, clock.steady());
    const decisions = take.parts.map((part, index) => {
      const decision = outcome.decisions[index];
      const account = this.#hasCredit(part.policy) ? this.#accounts.open(part) : undefined;
      if (decision === undefined || account === undefined) return decision;
      account.observe(isSpent ? part : { ...part, cost: 0 }, decision, clock.steady());
      // After a denied payment, this node denies the retry for longer than the store would.
      const denial = wantsCredit && !decision.allowed && this.#peekDenial(part);
      return denial ? this.#apply({ part, account, denial }) : decision;
    });
    return { ...outcome, decisions };
  }

  run(command: Command): Outcome | Promise<Outcome> {
    const parts = partsOf(command);
    if (command.kind === "take") this.#lostSavings.inspect(command);
    if (parts.every(({ policy }) => policy.maxOvershoot === 0)) return this.#leases.run(command);
    if (command.kind === "block") throw cannotBlock(command.part.policy);
    if (command.kind === "take" && parts.some(({ policy }) => this.#hasCredit(policy)))
      return isPlainTake(command)
        ? (this.takeNow(parts) ?? this.#takeLater(parts))
        : this.#askStore(command);
    if (command.kind === "reset" && command.only === undefined)
      this.#accounts.delete(nameOfPart(command.part));
    // A refund must find the units that it gives back, and may end a denial, unless the store is down.
    for (const part of parts) this.#accounts.payNow(part);
    return this.#leases.run(command).finally(() => {
      for (const part of parts)
        if (!this.#options.store.isDown(part.policy, part.key))
          this.#accounts.find(part)?.forgetAnswer();
    });
  }

  use(policy: Policy): void {
    this.#options.store.use(policy);
    this.#hasCredit(policy);
  }

  forget(name: string): void {
    this.#options.store.forget(name);
  }

  split<P extends Part>(parts: readonly P[], isPlain?: boolean): readonly (readonly P[])[] {
    return this.#leases.split(parts, isPlain);
  }

  ping(): void | Promise<void> {
    return this.#options.store.ping();
  }

  attach(telemetry: InternalTelemetry | undefined): void {
    this.#options.store.attach(telemetry);
  }

  async detach(telemetry: InternalTelemetry | undefined): Promise<void> {
    await this.#accounts.close();
    await this.#leases.close();
    await this.#options.store.detach(telemetry);
  }
}

function isDenied({ denial }: Covered): boolean {
  return denial?.allowed === false;
}

function cannotBlock({ name }: Policy): Error {
  const wrong = "has a maxOvershoot, so other nodes would allow a blocked key on credit";
  const remedy = "block the key with an override, or leave maxOvershoot out";
  return invalid(
    { path: ["policy"], wrong, got: show(withoutUnit(name)), remedy },
    "INVALID_REQUEST",
  );
}
