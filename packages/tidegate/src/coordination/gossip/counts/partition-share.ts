// During a network partition, each side would spend a key's whole limit. With `partition: share`, a side with 2 of 5
// nodes may spend only 2/5 of the units that the key has left, and 2/5 of its refill. This is rule 5 of
// docs/design/gossip-protocol.md.
//
// Source: P. O'Neil, "The Escrow Transactional Method" (1986).

import type { Policy } from "../../../policy/policy.ts";
import { createAvailability } from "./availability.ts";
import type { CountedKey, Share } from "./counted-key.ts";
import { groupOf, type NodeContext } from "./node-context.ts";

/**
 * Brings this side's share of each limit up to date, and stores the shares in the key. Call it before any units are
 * counted, so that all nodes of the side divide the same balance.
 * @returns the shares, or undefined if the key has its whole limit.
 */
export function advanceShares(
  context: NodeContext,
  key: CountedKey,
  policy: Policy,
): Share[] | undefined {
  if (policy.partition !== "share") return undefined;

  const { cluster, store, keys, intervalUs, wall } = context;
  const { reachable, nodes } = groupOf(policy, cluster);
  const isPartitioned = reachable !== nodes;
  if (!isPartitioned) {
    if (key.estimates !== undefined) {
      key.estimates.shares = undefined;
    }
    return undefined;
  }

  const fractionOfNodes = reachable / nodes;
  const now = wall();
  const wholeLimit = createAvailability();
  const estimates = keys.ensureEstimates(key);
  estimates.shares = policy.limits.map(({ limit }, index) => {
    store.measureAvailability(policy, key, intervalUs, wholeLimit, index);
    const refillPerRound = fractionOfNodes * wholeLimit.refill;

    // A share goes on until its window ends or the side changes its size. Then the balance is divided anew.
    const previous = estimates.shares?.[index];
    const isStillValid = previous?.fractionOfNodes === fractionOfNodes && now < previous.until;
    const uncapped = isStillValid
      ? previous.left + (refillPerRound * Math.max(now - previous.at, 0)) / intervalUs
      : fractionOfNodes * wholeLimit.remaining;
    const left = Math.min(uncapped, fractionOfNodes * limit);

    return { fractionOfNodes, left, refillPerRound, at: now, until: wholeLimit.windowsEndAt };
  });
  return estimates.shares;
}
