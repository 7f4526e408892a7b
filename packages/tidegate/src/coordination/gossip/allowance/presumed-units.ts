// `partition: share`: during a partition, a node charges a key as if the unreachable nodes spent their share of it.
// Otherwise their units would look unused, and this side would spend them too. Their true counts replace the presumed
// units when they arrive, in replication/remote-usage.ts.

import { windowStart } from "../../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import type { Policy } from "../../../policy/policy.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";
import { UNDIVIDED } from "../counts/partition-share.ts";
import type { ActiveKey } from "../counts/register.ts";
import {
  type Availability,
  createRemoteUnits,
  isWindow,
  smallestLimit,
} from "../counts/remote-units.ts";
import { splitByDemand } from "./demand-split.ts";

/** The other side's demand is only an estimate, so each side adds this many standard deviations as a margin. */
const MARGIN_DEVIATIONS = 0.5;

const charge = createRemoteUnits(MAX_LIMITS);

/**
 * Returns the share of the unreachable nodes; 0 without a partition, or without `partition: share`. Call it as soon as
 * nodes become unreachable, because they keep the share that they have at that moment.
 */
export function reserveShare(context: NodeContext, key: ActiveKey, policy: Policy): number {
  const { partition, allowance } = key;
  const { nodes, fresh, freshChangedAt } = groupOf(policy, context.cluster);
  if (policy.partition !== "share" || fresh === nodes) {
    partition.since = UNDIVIDED;
    return 0;
  }
  if (partition.since === freshChangedAt) return partition.share;
  const { share, reachableDemand, unreachableDemand, isCertain } = splitByDemand(
    context,
    key,
    policy,
  );
  const margin = MARGIN_DEVIATIONS * Math.sqrt(unreachableDemand / (context.horizonUs / 1_000_000));
  const measured = Math.min(
    (unreachableDemand + margin) / (reachableDemand + unreachableDemand),
    1,
  );
  const reserved = isCertain ? measured : Math.max(measured, (nodes - fresh) / nodes);
  if (partition.since === UNDIVIDED) {
    // Divide the balance at the last contact: the remaining units, and those that this side has spent since.
    const spentBySide = (allowance.recentUnitsLate + allowance.spent) / share;
    partition.expectedRemaining = allowance.spent - spentBySide;
  } else {
    // Nodes become unreachable one after another. Later ones also had a share of the units divided so far.
    const added = Math.max(reserved - partition.share, 0);
    partition.presumedDue += added * Math.min(partition.divided, smallestLimit(policy));
  }
  partition.share = reserved;
  partition.since = freshChangedAt;
  return reserved;
}

/** Charges the reserved share of the units that a key has gained since the last call, and updates `availability`. */
export function presumeUnits(
  { store, intervalUs }: NodeContext,
  { partition, allowance, counted }: ActiveKey,
  policy: Policy,
  availability: Availability,
): void {
  const gained = Math.max(
    availability.remaining - (partition.expectedRemaining - allowance.spent),
    0,
  );
  partition.divided += gained;
  partition.presumedDue += partition.share * gained;
  const units = Math.floor(partition.presumedDue);
  if (units > 0) {
    charge.present.fill(units);
    store.addRemoteUnits(policy, counted, charge);
    store.measureAvailability(policy, counted, intervalUs, availability);
    partition.presumed += units;
    partition.presumedDue -= units;
  }
  partition.expectedRemaining = availability.remaining;
}

/**
 * Whether an idle key must stay active because a partition still divides it. Ends the division if all nodes are back.
 */
export function keepsDivision(context: NodeContext, key: ActiveKey, policy: Policy): boolean {
  const { partition } = key;
  if (partition.presumed === 0 && partition.since === UNDIVIDED) return false;
  const { fresh, nodes } = groupOf(policy, context.cluster);
  if (fresh < nodes) return true;
  endDivision(context, key, policy);
  partition.since = UNDIVIDED;
  return false;
}

/**
 * Gives back the presumed units that no node has spent: after a partition, and before the key gets other limits.
 * Returns whether there were any.
 */
export function endDivision({ store, wall }: NodeContext, key: ActiveKey, policy: Policy): boolean {
  const { partition } = key;
  const hasPresumed = partition.presumed > 0;
  if (hasPresumed) {
    const now = wall();
    let windows = 0;
    policy.limits.forEach((limit, index) => {
      const window = isWindow(limit) ? key.windows[windows++] : undefined;
      const hasEnded = window !== undefined && window.start < windowStart(limit, now);
      const units = hasEnded ? 0 : partition.presumed - (window?.presumedBefore ?? 0);
      charge.present[index] = -Math.max(units, 0);
    });
    store.addRemoteUnits(policy, key.counted, charge);
    partition.since = UNDIVIDED;
  }
  partition.reset();
  for (const window of key.windows) window.presumedBefore &&= 0;
  return hasPresumed;
}
