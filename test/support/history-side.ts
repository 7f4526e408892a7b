// A random history (see histories.ts) runs on two sides, whose results are compared. A side is a store, the limiters on
// it, and what a caller remembers between steps, such as receipts. A step has few random fields, so remainders of its
// `id`, its `cost` and its index choose among the variants of an operation.

import { type CheckRequest, createLimiter, type Decision, type Limiter } from "tidegate";
import { wrapStore } from "tidegate/internal";
import type { Receipt } from "../../packages/tidegate/src/algorithms/state/receipts.ts";
import { createPolicy, type Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { Command, Outcome, Part } from "../../packages/tidegate/src/ports/store.ts";
import { bareStore } from "../../packages/tidegate/test/support/bare-store.ts";
import type { ManualClock } from "../../packages/tidegate/test/support/manual-clock.ts";
import { withChoice } from "../../packages/tidegate/test/support/with-choice.ts";
import { type History, optionsOf, type Step } from "./histories.ts";
import type { StoreProtocol } from "./stores.ts";

/** A group of checks under one id. */
interface CheckedList {
  readonly policy: number;
  readonly requests: readonly CheckRequest[];
  /** Whether each key has a slot of its own, as in a Cluster. */
  readonly inSlots: boolean;
}

/** A take whose units can be given back, also under another policy of the history. */
interface Borrowed {
  readonly key: string;
  readonly takenAt: number;
  readonly receipt: Receipt;
}

export class Side {
  readonly #history: History;
  readonly #clock: ManualClock;
  readonly #openStore: () => StoreProtocol;
  /** The last group that took units, to be given back. */
  #taken: { readonly parts: Part[]; readonly outcome: Outcome } | undefined;
  #lastList: CheckedList | undefined;
  /** The oldest comes first. */
  readonly #borrowed = new Set<Borrowed>();
  #node: Node;

  /** @param openStore opens the store, opens another one on the same data, or returns the existing one. */
  constructor(history: History, clock: ManualClock, openStore: () => StoreProtocol) {
    this.#history = history;
    this.#clock = clock;
    this.#openStore = openStore;
    this.#node = openNode(history, openStore());
  }

  get store(): StoreProtocol {
    return this.#node.store;
  }

  get policies(): readonly Policy[] {
    return this.#node.policies;
  }

  get other(): Policy {
    return this.#node.other;
  }

  /** Restarts the limiters. Only the data in the store and the callers' ids survive. */
  async restart(): Promise<void> {
    await this.close();
    this.#node = openNode(this.#history, this.#openStore());
  }

  async close(): Promise<void> {
    await Promise.all([...this.#node.limiters.values()].map((limiter) => limiter.close()));
  }

  /** Takes all parts of a step's list, and remembers them for giveBackTaken(). */
  async takeEvery(step: Step): Promise<Outcome> {
    const parts = partsOf(this, step);
    const outcome = await this.store.run({ kind: "take", parts, receiptUs: 60_000_000 });
    this.#taken = { parts, outcome };
    return outcome;
  }

  /** Gives back the first part that took units. It may be as old as a reservation. */
  async giveBackTaken(): Promise<Outcome | undefined> {
    const taken = this.#taken;
    this.#taken = undefined;
    if (taken === undefined) return undefined;

    const { parts, outcome } = taken;
    const index = outcome.receipts.findIndex((receipt) => receipt !== undefined);
    const receipt = outcome.receipts[index];
    if (receipt === undefined) return undefined;
    return this.store.run({ kind: "give", part: parts[index]!, takenAt: outcome.at, receipt });
  }

  /** Takes units with a receipt, or gives back a share of the key's oldest such take. */
  async borrow(step: Step, index: number): Promise<Outcome | undefined> {
    const { key, cost } = step;
    const policy = this.policies[step.policy]!;
    if (!policy.plain) return undefined;

    const oldest = [...this.#borrowed].find(
      (taken) => taken.key === key && taken.receipt.marks.length === policy.limits.length,
    );
    const isTurnToGiveBack = index % 2 === 0;
    if (oldest !== undefined && isTurnToGiveBack) {
      this.#borrowed.delete(oldest);
      const { takenAt, receipt } = oldest;
      const thirds = 1 + (index % 3);
      const part = { policy, key, cost: Math.ceil((receipt.cost * thirds) / 3) };
      return this.store.run({ kind: "give", part, takenAt, receipt });
    }

    const parts = [{ policy, key, cost }];
    const outcome = await this.store.run({ kind: "take", parts, receiptUs: 4_000_000 });
    const [receipt] = outcome.receipts;
    if (receipt !== undefined) this.#borrowed.add({ key, takenAt: outcome.at, receipt });
    return outcome;
  }

  /** Checks a group under an id. Without a step, repeats the last group. */
  async checkList(step?: Step): Promise<Decision | undefined> {
    if (step !== undefined) {
      const parts = partsOf(this, step);
      // Few costs and one id, which a reservation also uses. So a slot sometimes sees the same request again while
      // another does not.
      const requests = parts.map(({ policy, key, cost }) => {
        return { policy: policy.name, key, cost: cost % 3 };
      });
      this.#lastList = { policy: step.policy, requests, inSlots: step.id > 1 };
    }

    if (this.#lastList === undefined) return undefined;
    const { policy, requests, inSlots } = this.#lastList;
    return this.#limiterOf(policy, inSlots).check(requests, { id: "r0" });
  }

  /** Opens a limiter at its first use, because most histories need few. `inSlots` gives each key a slot of its own. */
  #limiterOf(policy: number, inSlots: boolean): Limiter {
    const { store, limiters } = this.#node;
    const name = `${policy} ${inSlots}`;
    if (!limiters.has(name)) {
      const definitions = [this.#history.policies[policy]!, this.#history.other];
      const policies = Object.fromEntries(
        definitions.map((definition) => [definition.name, optionsOf(definition)]),
      );
      const handle = wrapStore(bareStore(inSlots ? splitByKey(store) : store));
      limiters.set(name, createLimiter({ store: handle, clock: this.#clock, policies }));
    }
    return limiters.get(name)!;
  }
}

/** The state of a history in a process' memory. */
interface Node {
  readonly store: StoreProtocol;
  /** The history's policies, as this process parsed them. */
  readonly policies: readonly Policy[];
  readonly other: Policy;
  readonly limiters: Map<string, Limiter>;
}

function openNode(history: History, store: StoreProtocol): Node {
  const parseAgain = (policy: Policy) =>
    withChoice(createPolicy(policy.name, optionsOf(policy)), policy.choice);
  return {
    store,
    policies: history.policies.map(parseAgain),
    other: parseAgain(history.other),
    limiters: new Map(),
  };
}

/** Wraps a store so that no two keys can be taken in one step, as in a Cluster. */
function splitByKey(store: StoreProtocol): StoreProtocol {
  return {
    ...bareStore(store),
    split: (parts) => [...Map.groupBy(parts, ({ key }) => key).values()],
  };
}

/**
 * Returns a command for a list with a unit, under one of two ids. The parts and their costs vary little, so that some
 * takes are retries. Settlements may have other parts than their take, in another order.
 */
export function listCommand(side: Side, step: Step, index: number): Command {
  const { act } = step;
  const id = `p${step.id % 2}`;
  const parts = [...partsOf(side, step), unitPartOf(side, step)];

  if (act === "debt") return { kind: "take", parts, chargeDenied: index % 2 === 0 };
  if (act === "hold") return holdCommand(parts, step, id);
  if (act === "wait") return waitCommand(holdCommand(parts, step, id), step, index);

  // What is left are "prolong" and "end".
  if (index % 3 === 0) parts.reverse();
  if (act === "prolong") return { kind: "extend", parts, id };

  // One part in four is settled without a true cost.
  const settled = parts.map((part, at) =>
    (index + at) % 4 === 0 ? part : { ...part, used: part.cost },
  );
  return { kind: "settle", parts: settled, id };
}

/** Returns a part for the unit "tokens" of the step's policy. It has the limits of the history's other policy. */
function unitPartOf(side: Side, { policy, key, others }: Step): Part {
  // The units of a policy have its settings.
  const { shadow, blockUs } = side.policies[policy]!;
  const identity = `${side.other.identity}/tokens ${shadow} ${blockUs}`;
  const plain = side.other.plain && blockUs === 0;
  const unit = { ...side.other, name: "api/tokens", identity, shadow, blockUs, plain };
  return { policy: unit, key, cost: others.length };
}

/** Reserves the parts under an id, with costs of at most 2. */
function holdCommand(parts: readonly Part[], { cost }: Step, id: string) {
  const cheapParts = parts.map((part, at) => ({
    ...part,
    cost: at === 0 ? Math.min(cost, 2) : 2 - (at % 3),
  }));
  const record = { id, ttlUs: 10_000_000, holds: true };
  return { kind: "take", parts: cheapParts, record, permit: id, receiptUs: record.ttlUs } as const;
}

/** Turns a reservation into the take of a waiter, from one of three limiters. */
function waitCommand(hold: ReturnType<typeof holdCommand>, step: Step, index: number): Command {
  const waitedUs = [0, 250_000, 5_000_000][step.others.length]!;
  const waiter = { id: `w${index % 3}`, waitedUs, headStartUs: index % 2 === 0 ? 250_000 : 0 };

  const keepUs = (at: number) => [10_000_000, 20_000, 0, undefined][(step.id + at) % 4];
  const parts = hold.parts.map((part, at) => ({
    ...part,
    keepUs: part.policy.shadow ? undefined : keepUs(at),
  }));

  // Most waiters have new records, so that no old answer is repeated.
  const record = index % 4 === 1 ? hold.record : { ...hold.record, id: `w${index}` };
  return { ...hold, parts, record, waiter };
}

/** Returns the parts of a step's list. No two of them have the same policy and key. */
function partsOf(side: Side, { others, key, cost, policy }: Step): Part[] {
  const first: Part = { policy: side.policies[policy]!, key, cost };
  const drawn = [first, ...others.map((other) => ({ policy: side.other, ...other }))];
  const names = drawn.map((part) => `${part.policy.name}:${part.key}`);
  const parts = drawn.filter((_part, index) => names.indexOf(names[index]!) === index);

  // The longest lists also have the second key of the step's own policy.
  if (others.length === 2) parts.push({ ...first, key: key === "a" ? "b" : "a" });
  return parts;
}
