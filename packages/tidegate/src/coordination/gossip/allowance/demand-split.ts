// Splits a key between this node and the others, in proportion to their demand. An idle node has no share, so no units
// lie unused.

import type { Policy } from "../../../policy/policy.ts";
import { decodeDemand } from "../counts/demand.ts";
import { groupOf, type NodeContext, sharesCount } from "../counts/node-context.ts";
import type { ActiveKey } from "../counts/register.ts";

export interface DemandSplit {
  /** This node's share among the reachable nodes, 0 to 1. */
  readonly share: number;
  /** The share of the nodes whose counts arrive late: stale ones and those of other regions. */
  readonly lateShare: number;
  /** In units per second, including this node. */
  readonly reachableDemand: number;
  /** In units per second. With `partition: share`, stale nodes count as unreachable already. */
  readonly unreachableDemand: number;
  /** Whether no other node competes for the key. */
  readonly isAlone: boolean;
  /** Whether all nodes have reported since the first round of the key here. Until then, any of them may be using it. */
  readonly isCertain: boolean;
}

export function splitByDemand(context: NodeContext, key: ActiveKey, policy: Policy): DemandSplit {
  const { cluster, region, horizonUs, intervalUs } = context;
  const keepsShares = policy.partition === "share";
  let near = 0;
  let late = 0;
  let unreachableDemand = 0;
  for (const { node, demand: code, updatedAt } of key.counted.registers) {
    if (node.isObsolete || !sharesCount(context, policy, node)) continue;
    const demand = decodeDemand(code, (node.asOf - updatedAt) / horizonUs);
    if (keepsShares ? node.isStale : node.isUnreachable) unreachableDemand += demand;
    else if (node.isStale || node.region !== region) late += demand;
    else near += demand;
  }
  // The current request is not in the average yet, so assume a demand of at least one unit per horizon.
  const ownDemand = Math.max(key.demand.unitsPerSecond, 1_000_000 / horizonUs);
  const reachableDemand = ownDemand + (near + late);
  const group = groupOf(policy, cluster);
  const asOf = keepsShares ? group.allAsOf : group.reachableAsOf;
  const isCertain = cluster.hasJoined && key.demand.since + intervalUs < asOf;
  const nodes = keepsShares ? group.fresh : group.reachable;
  return {
    share: Math.min(ownDemand / reachableDemand, isCertain ? 1 : 1 / nodes),
    lateShare: isCertain ? late / reachableDemand : Math.max(nodes - cluster.near.fresh, 0) / nodes,
    reachableDemand,
    unreachableDemand,
    isAlone: near + late === 0 && (unreachableDemand === 0 || !keepsShares),
    isCertain,
  };
}
