// A random history (see histories.ts) runs on two sides, whose results are compared. A side is a store, the limiters on
// it, and what a caller remembers between steps, such as receipts. Its methods are the operations that need this
// memory. history-operations.ts has the others.

import { type CheckRequest, createLimiter, type Decision, type Limiter } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { isSliding } from "../../packages/tidegate/src/algorithms/spans.ts";
import { type Receipt, TAKEN_LAST } from "../../packages/tidegate/src/algorithms/state/receipts.ts";
import { createPolicy, type Policy } from "../../packages/tidegate/src/policy/policy.ts";
import type { Outcome, Part } from "../../packages/tidegate/src/ports/store.ts";
import { bareStore } from "../../packages/tidegate/test/support/bare-store.ts";
import type { ManualClock } from "../../packages/tidegate/test/support/manual-clock.ts";
import { withChoice } from "../../packages/tidegate/test/support/with-choice.ts";
import type { History, Step } from "./histories.ts";
import { partsOf } from "./history-lists.ts";
import { optionsOf } from "./history-policies.ts";
import { BORROW_RECEIPT_US, LIST_RECEIPT_US } from "./history-ttls.ts";
import type { StoreProtocol } from "./stores.ts";

// All checked lists have one id, which a reservation also uses, and few costs. So a slot sometimes sees the same
// request again while another does not.
const LIST_ID = "r0";
const LIST_COST_COUNT = 3;
/** Steps with these values of `id`, which are half of all, check their list as in a Cluster. */
const IDS_IN_SLOTS = [2, 3];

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
  async takeList(step: Step): Promise<Outcome> {
    const parts = partsOf(this, step);
    const outcome = await this.store.run({ kind: "take", parts, receiptUs: LIST_RECEIPT_US });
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

  /** Takes units with a receipt, or gives back a share of the key's oldest such take. The steps take turns. */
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
    const outcome = await this.store.run({ kind: "take", parts, receiptUs: BORROW_RECEIPT_US });
    const [receipt] = outcome.receipts;
    if (receipt !== undefined) this.#borrowed.add({ key, takenAt: outcome.at, receipt });
    return outcome;
  }

  /** Refunds units that were taken a part of a window ago, or more than a window. */
  async refundByTime(part: Part, index: number): Promise<Outcome> {
    const now = this.#clock.now();
    const { cost, policy } = part;
    const spans = policy.limits.map((limit) => {
      const until = now + Math.round((limit.windowUs * (index % 6)) / 5);
      return isSliding(limit) ? [{ units: cost, until }] : [];
    });
    const receipt = {
      cost,
      units: spans.map(() => cost),
      marks: spans.map(() => TAKEN_LAST),
      spans,
    };
    return this.store.run({ kind: "give", part, takenAt: TAKEN_LAST, receipt });
  }

  /** Checks the list of a step under an id, and remembers it for repeatList(). */
  checkList(step: Step): Promise<Decision | undefined> {
    const requests = partsOf(this, step).map(({ policy, key, cost }) => {
      return { policy: policy.name, key, cost: cost % LIST_COST_COUNT };
    });
    this.#lastList = { policy: step.policy, requests, inSlots: IDS_IN_SLOTS.includes(step.id) };
    return this.repeatList();
  }

  async repeatList(): Promise<Decision | undefined> {
    if (this.#lastList === undefined) return undefined;
    const { policy, requests, inSlots } = this.#lastList;
    return this.#limiterOf(policy, inSlots).check(requests, { id: LIST_ID });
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
