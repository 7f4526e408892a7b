// Tells the store about units that `hybrid` has already allowed, so no request waits for these calls. There are two
// reasons for them: a key pays for its credit, or the store is too distant to answer a check in time. In that second
// case, the store's late denial goes into the cache, and limits the key's next requests.

import type { Decision } from "../../decisions/decision.ts";
import { andThen } from "../../ports/awaitable.ts";
import { nameOfPart } from "../../ports/parts.ts";
import type { Outcome, Part } from "../../ports/store.ts";
import { reportCrossed } from "../../ports/telemetry.ts";
import type { Circuit } from "./breaker/circuit.ts";
import { throwUnavailable } from "./fallback/failure-answers.ts";
import type { GuardedParts } from "./guarded-changes.ts";
import { HEAVY, type QueuedKind } from "./queue/call-queue.ts";

/** Units that a node has allowed already. */
export interface Payment extends Part {
  /** Whether the store charges them even beyond the limit. */
  readonly chargeDenied: boolean;
}

export class BackgroundCharges {
  readonly #options: GuardedParts;

  constructor(options: GuardedParts) {
    this.#options = options;
  }

  /** Pays for credit. Only the store may answer, because a cached or local answer would not count the units. */
  pay(part: Payment): Promise<Decision> {
    const circuit = this.#options.circuits.of(part.policy, part.key);
    return circuit.queue.add(circuit.background, this.#payments, part, 1);
  }

  readonly #payments: QueuedKind<Payment, Decision> = {
    send: ({ chargeDenied, ...part }) => {
      const { store } = this.#options;
      if (!chargeDenied) return store.check(part);
      const outcome = store.run({ kind: "take", parts: [part], chargeDenied });
      return andThen(outcome, ({ decision }) => decision);
    },
    nameOf: nameOfPart,
    purposeOf: () => "charge",
    fallback: throwUnavailable,
  };

  /**
   * Charges a request that the fallback has allowed, even beyond its limit. The store's denial then lasts until the
   * debt is repaid, and the cache applies it to the key's next requests.
   */
  charge(part: Part, { queue, background }: Circuit): void {
    queue.add(background, this.#charges, part, HEAVY).catch(() => undefined);
  }

  readonly #charges: QueuedKind<Part, Outcome> = {
    // No denial stops a flood in shadow mode, so its debt would only grow.
    send: (part) =>
      this.#options.store.run({ kind: "take", parts: [part], chargeDenied: !part.policy.shadow }),
    nameOf: nameOfPart,
    purposeOf: () => "charge",
    fallback: throwUnavailable,
    arrived: ({ policy, key, cost }, { decision }, startedAt) => {
      this.#options.denials.add(policy, key, cost, decision, startedAt);
      reportCrossed(this.#options.telemetry, decision);
    },
  };

  /** Asks in the background whether a cached denial still holds: another node may have reset the key. */
  recheck({ policy, key }: Part, { queue, background }: Circuit): void {
    const cost = this.#options.denials.beginRecheck(policy, key, this.#options.clock.now());
    if (cost === undefined) return;
    queue.add(background, this.#rechecks, { policy, key, cost }, 1).catch(() => undefined);
  }

  readonly #rechecks: QueuedKind<Part, Decision> = {
    send: (part) => this.#options.store.peek(part),
    nameOf: nameOfPart,
    fallback: throwUnavailable,
    arrived: ({ policy, key, cost }, decision, startedAt) => {
      if (decision.allowed) this.#options.denials.drop(policy, key, startedAt);
      else this.#options.denials.add(policy, key, cost, decision, startedAt);
    },
  };
}
