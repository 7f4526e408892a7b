// The coordination "gossip": this node decides in its own memory. It sends its counts to the other nodes, and adds
// theirs. docs/coordination.md describes the protocol and its cost.

import type { Decision } from "../decision.ts";
import { isNever, type Policy } from "../policy/policy.ts";
import type { Command, Outcome, Part, Store } from "../ports/store.ts";
import type { Telemetry } from "../ports/telemetry.ts";
import type { CountingStore } from "./counting-store.ts";
import { GossipNode, type GossipNodeOptions } from "./gossip-node.ts";
import type { CountedKey } from "./register.ts";

export class GossipingStore implements Store {
  readonly #node: GossipNode;
  readonly #store: CountingStore;

  constructor(options: GossipNodeOptions) {
    this.#store = options.store;
    this.#node = new GossipNode(options);
    this.#store.commands.onCharge = (policy, key, units) =>
      this.#node.addCharge(policy, key, units);
  }

  decide(policy: Policy, key: string, cost: number, consume: boolean): Decision {
    if (!consume || cost === 0) return this.#peek(policy, key, cost, consume);
    // A cost of 1 fits every limit.
    if (cost > 1 && isNever(policy, cost)) return this.#store.decide(policy, key, cost, true);
    const node = this.#node;
    const counted = node.findOrAddKey(policy, key);
    if (counted === undefined)
      return this.#store.decide(node.equalShareOf(policy), key, cost, true);
    counted.requested += cost;
    if (!node.canSpend(counted, policy, cost)) return this.#deny(counted, policy, cost);
    const decision = this.#store.decide(policy, key, cost, true);
    if (decision.allowed && !decision.shadow) {
      counted.allowance -= cost;
      counted.units += cost;
    }
    return decision;
  }

  run(command: Command): Outcome {
    if (command.kind !== "take") {
      const outcome = this.#store.run(command);
      if (command.kind === "reset") this.#node.reset(command.part.policy, command.part.key);
      return outcome;
    }
    const node = this.#node;
    let deniedUs = 0;
    const parts = command.parts.map((part) => {
      const { policy, key, cost } = part;
      if (cost === 0) return part;
      const counted = node.findOrAddKey(policy, key);
      if (counted === undefined) return { ...part, policy: node.equalShareOf(policy) };
      counted.requested += cost;
      if (!node.canSpend(counted, policy, cost)) {
        deniedUs = Math.max(deniedUs, node.estimateWaitUs(counted, cost));
      }
      return part;
    });
    return this.#store.run({ ...command, parts, deniedUs });
  }

  split(parts: readonly Part[]): readonly (readonly Part[])[] {
    return [parts];
  }

  /** Resolves once the node has joined. */
  ping(): Promise<void> {
    return this.#node.whenJoined();
  }

  attach(telemetry: Telemetry | undefined): void {
    this.#store.attach(telemetry);
  }

  /** Sends the last counts to the other nodes first. */
  async detach(telemetry: Telemetry | undefined): Promise<void> {
    await this.#node.close();
    await this.#store.detach(telemetry);
  }

  /** Decides a request that takes nothing. */
  #peek(policy: Policy, key: string, cost: number, consume: boolean): Decision {
    const counted = this.#node.findKey(policy, key);
    // This also gives back units that were charged for a node that is reachable again, so it comes before the look.
    const isCovered =
      counted === undefined || this.#node.canSpend(counted, policy, Math.max(cost, 1));
    const decision = this.#store.decide(policy, key, cost, consume);
    if (isCovered || !decision.allowed || cost === 0 || decision.shadow) return decision;
    const own = ownUnits(counted);
    const limits = decision.limits!.map((limit) => ({
      ...limit,
      remaining: Math.min(limit.remaining, own),
    }));
    return { ...this.#deny(counted, policy, cost), limits };
  }

  /** Denies a cost that the limits may admit, but that exceeds this node's allowance. */
  #deny(counted: CountedKey, policy: Policy, cost: number): Decision {
    const decision = this.#store.deny(
      policy,
      counted,
      cost,
      this.#node.estimateWaitUs(counted, cost),
    );
    const own = ownUnits(counted);
    return own < decision.remaining ? { ...decision, remaining: own } : decision;
  }
}

/** Returns the whole units that this node may still spend. */
function ownUnits({ allowance }: CountedKey): number {
  return Math.max(Math.floor(allowance), 0);
}
