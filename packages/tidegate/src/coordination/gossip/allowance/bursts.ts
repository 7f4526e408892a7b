// Decides a request that exceeds this node's allowance. An allowance follows the demand of earlier rounds, so it is too
// small for a burst such as a page load. The node may spend more, and then sends a triggered update.

import type { Policy } from "../../../policy/policy.ts";
import { decodeDemand } from "../counts/demand.ts";
import { groupOf, type NodeContext, sharesCount } from "../counts/node-context.ts";
import type { ActiveKey } from "../counts/register.ts";
import { createAvailability } from "../counts/remote-units.ts";
import { isStrict } from "./shares.ts";

export class Bursts {
  readonly #context: NodeContext;
  readonly #trigger: (key: ActiveKey) => void;
  readonly #availability = createAvailability();

  /** @param trigger sends the unpublished units of a key to the peers soon, if it has any by then. */
  constructor(context: NodeContext, trigger: (key: ActiveKey) => void) {
    this.#context = context;
    this.#trigger = trigger;
  }

  /** Returns whether a cost may exceed the allowance, and triggers an update if the key is in a burst. */
  allow(key: ActiveKey, policy: Policy, cost: number): boolean {
    const { store, cluster, intervalUs } = this.#context;
    if (isStrict(policy, cluster)) return false;
    store.measureAvailability(policy, key.counted, intervalUs, this.#availability);
    const { remaining, surplus } = this.#availability;
    // In a large cluster, a node's share may be less than one request, so the first request of a round may exceed it.
    const isFirstOfRound = key.allowance.spent === 0 && surplus > 0;
    const isAllowed =
      cost <= remaining && (isFirstOfRound || cost <= remaining - this.#heldForPeers(key, policy));
    // A key that spends its refill as it arrives triggers no update: it has no surplus, and only rounding makes it
    // exceed its allowance.
    const hadSurplus = surplus + key.unpublished > 0;
    if (hadSurplus || (isAllowed && cost > key.allowance.left + 1)) this.#trigger(key);
    return isAllowed;
  }

  /**
   * Returns the units that a burst must leave for the peers. Each peer needs enough for its demand during one horizon,
   * or during the time since its last report if that is longer.
   */
  #heldForPeers(key: ActiveKey, policy: Policy): number {
    const { cluster, steady, horizonUs } = this.#context;
    const now = steady();
    let units = 0;
    for (const { node, demand, updatedAt } of key.counted.registers) {
      if (node.isObsolete || node.isUnreachable || !sharesCount(this.#context, policy, node))
        continue;
      const unitsPerSecond = decodeDemand(demand, (node.asOf - updatedAt) / horizonUs);
      units += (unitsPerSecond * Math.max(horizonUs, now - node.asOf)) / 1_000_000;
    }
    // Other regions get no triggered updates. Until they have reported, assume that they are as busy as this one.
    const { reachable, reachableAsOf } = groupOf(policy, cluster);
    return key.demand.since < reachableAsOf ? units : (units * reachable) / cluster.near.reachable;
  }
}
