// Detects the races between a reset and other events. It changes nothing: resets.ts acts on its findings.
//
// Each node reports its units of a key in a *register*, a running total. A reset publishes a *cut*: the totals that the
// resetting node had. A node that receives it *recounts* the key: it empties it, and charges the units after the cut
// from the registers. Three things can get in the way:
//
// - A late write: it was made before the reset, but the resetting node receives it afterwards.
// - A late refund: it returns units that a reset, still on its way, has already cleared.
// - Compaction: idle registers are removed once all nodes have counted them, so a recount cannot find their units.

import type { Policy } from "../../../policy/policy.ts";
import { type CountedKey, type Register, registersOf } from "../counts/counted-key.ts";
import { type Cut, isLocalReset, type LocalReset, unitsAfter } from "../counts/cut.ts";
import { type NodeContext, sharesCount } from "../counts/node-context.ts";
import type { NodeState } from "../counts/node-state.ts";
import type { Replica } from "../replication/replica.ts";
import type { Retirement } from "../replication/retirement.ts";

export class ResetRaces {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #retirement: Retirement;

  constructor(context: NodeContext, replica: Replica, retirement: Retirement) {
    this.#context = context;
    this.#replica = replica;
    this.#retirement = retirement;
  }

  /**
   * Returns a reset of this node that has missed a late write, and can safely be extended to it. For example, B allows
   * 10 units at 12:00 during a partition, we reset the key at 12:01, and B's write arrives at 12:02. Only the resetting
   * node compares the two times, because each node would measure them differently.
   */
  findResetThatMissed(write: Register, policy: Policy): LocalReset | undefined {
    const { keys, cluster } = this.#context;
    const { key, node } = write;
    const reset = registersOf(key)
      .map((register) => register.reset)
      .findLast(isLocalReset);
    if (reset === undefined) return undefined;

    const isAfterReset = write.updatedAt >= reset.calledAt;
    const isClearedAlready = unitsAfter(keys.resets.cutOf(key), node.instance, write) === 0;
    if (isAfterReset || isClearedAlready) return undefined;

    // A node that is still joining has reset the key before it had its peers' writes, so it must always extend its cut.
    if (!cluster.hasJoined) return reset;

    // A larger cut makes all nodes recount the key.
    return this.wouldRecountLoseUnits(reset.cut, policy) ? undefined : reset;
  }

  /** Whether this node has compacted writes that came after a cut. Their units count, but are in no register. */
  wouldRecountLoseUnits(cut: Cut, policy: Policy): boolean {
    return this.#replica
      .listed()
      .some((node) => sharesCount(this.#context, policy, node) && this.#isCompactedPast(cut, node));
  }

  #isCompactedPast(cut: Cut, node: NodeState): boolean {
    const compactedUpTo = node.lowWatermark;
    const writerCut = cut.get(node.instance);
    if (writerCut !== undefined) return compactedUpTo > writerCut.version;

    // The cut omits this node, so all its writes came later. But a retired node has ended, and may be omitted only
    // because the resetting node has forgotten it.
    return compactedUpTo > 0 && !this.#retirement.isRetired(node);
  }
}

/**
 * Whether this node has made a late refund: say the cut has 30 for it, and its total has since fallen to 25. That
 * refund would remove later units instead of the cleared ones, and only on the nodes that receive those first.
 */
export function hasRefundedClearedUnits({ own, active }: CountedKey, cut: Cut): boolean {
  const publishedAfterCut = own === undefined ? 0 : unitsAfter(cut, own.node.instance, own);
  const unpublished = active?.unpublished ?? 0;
  return publishedAfterCut + unpublished < 0;
}
