// A node with gossip decides before it has the latest counts of its peers. The age of the oldest counts that it has is
// its lag. This file works out by how many units the lag lets a key exceed its limit.

import type { CompiledLimit } from "tidegate/internal";
import { RunningTotal } from "../world/sums.ts";

/** An allowed request, with what its node knew. */
interface LaggedRequest {
  /** Identifies the limiter that allowed it. */
  readonly instance: string;
  readonly trueUs: number;
  readonly cost: number;
  /** That limiter had received the units that its peers allowed before this time. */
  readonly receivedUs: number;
}

/** Follows the requests of one key and limit, from the view of one node. */
export class LagTolerance {
  readonly #instance: string;
  readonly #capacity: number;
  /** 0 for a window. */
  readonly #refillPerUs: number;
  readonly #peerUnits = new RunningTotal();
  /** By instance, the time of its last request within the lag. The oldest come first. */
  readonly #recentSpenders = new Map<string, number>();
  #longestLagUs = 0;

  /** @param instance identifies the limiter on the node. */
  constructor({ algorithm, limit, windowUs }: CompiledLimit, instance: string) {
    this.#instance = instance;
    this.#capacity = limit;
    this.#refillPerUs = algorithm === "token-bucket" ? limit / windowUs : 0;
  }

  /** Takes the requests of the node and its peers, in order of time. */
  add({ instance, trueUs, cost, receivedUs }: LaggedRequest): void {
    if (instance !== this.#instance) this.#peerUnits.add(trueUs, cost);
    this.#longestLagUs = Math.max(this.#longestLagUs, trueUs - receivedUs);

    // Deleting an entry first moves it to the end.
    this.#recentSpenders.delete(instance);
    this.#recentSpenders.set(instance, trueUs);
    for (const [spender, lastUs] of this.#recentSpenders) {
      if (lastUs >= receivedUs) break;
      this.#recentSpenders.delete(spender);
    }
  }

  /** Returns how many units of its peers the node may be missing, if it has received those before a time. */
  maxMissingUnits(receivedUs: number): number {
    const notReceived = this.#peerUnits.since(receivedUs);
    // A full bucket drops its refill. Had the units of a peer arrived at once, that refill would have replaced them. So
    // a node need not charge late units in full: at 100 units a second and a lag of 0.2 s, up to 20 are free.
    const droppedRefill = this.#refillPerUs * this.#longestLagUs;
    const allPeerUnits = this.#peerUnits.since(Number.NEGATIVE_INFINITY);
    return Math.min(notReceived + droppedRefill, allPeerUnits);
  }

  /**
   * The usage above which a bucket no longer records a debt. Each node that allowed the key within the lag may have
   * spent a whole bucket unseen. With a capacity of 100 and two such nodes, that is an empty bucket and a debt of 200.
   */
  get forgivenAbove(): number {
    const maxDebt = this.#recentSpenders.size * this.#capacity;
    return this.#capacity + maxDebt;
  }
}
