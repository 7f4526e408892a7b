// Removes the record of a node that has ended, without losing its units. That takes two stages:
//
//   retired     All its registers, its running totals for each key, are compacted: their units are only in the stores.
//   forgotten   Its record is removed.
//
// A node that joins later must learn that it has to copy a whole store to get those units. It learns that from any
// compacted write in our messages. At first, the retired node's record shows such writes. So before we remove it, we
// use up a version of our own, and wait until that is compacted too.

import { MINUTE_US } from "../../../platform/time-units.ts";
import type { NodeContext } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import type { Replica } from "./replica.ts";

/** How long a node is remembered after its last counts. */
const KEEP_ENDED_US = 10 * MINUTE_US;

/** Each peer records a slightly different time for the end of a node. This margin covers all of them. */
const END_MARGIN_US = KEEP_ENDED_US / 2;

/** A write of this node is compacted after one retention time. The rest is a margin for that news to spread. */
const FORGET_AFTER_RETENTIONS = 3;

export class Retirement {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #retiredAt = new WeakMap<NodeState, number>();

  constructor(context: NodeContext, replica: Replica) {
    this.#context = context;
    this.#replica = replica;
  }

  isRetired(node: NodeState): boolean {
    return this.#retiredAt.has(node);
  }

  /** Call it in each round for a node that has ended, and whose registers are all compacted. */
  advance(node: NodeState, now: number): void {
    const { cluster, retentionUs } = this.#context;
    const retiredAt = this.#retiredAt.get(node) ?? this.#retire(node, now);

    const isStillSpreading = cluster.stableAsOf - retiredAt < FORGET_AFTER_RETENTIONS * retentionUs;
    const hasEndedLately = now - node.asOf < KEEP_ENDED_US;
    if (!isStillSpreading && !hasEndedLately) {
      this.#forget(node);
    }
  }

  /** Call it for every other node. It may have come back. */
  cancel(node: NodeState): void {
    this.#retiredAt.delete(node);
  }

  /** Returns the time of the retirement. */
  #retire(node: NodeState, now: number): number {
    this.#retiredAt.set(node, now);
    // `isForgotten` marks a node that we have removed before, and that a peer has sent again. Its first retirement has
    // used up a version already.
    if (!node.isForgotten) this.#replica.own.bumpVersion();
    return now;
  }

  #forget(node: NodeState): void {
    if (!node.isForgotten) {
      this.#replica.raiseForgottenAsOf(node.asOf + END_MARGIN_US);
    }
    this.#replica.remove(node);
  }
}
