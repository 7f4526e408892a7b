// Calculates how much of a key a node may spend until the next gossip round: its share, in proportion to demand. The
// shares of all nodes add up to 1, so nodes do not spend the same units twice. An idle node has no share, so no units
// lie unused.
//
// A node's balance does not include the latest spending of other nodes. They probably spend in proportion to their
// demand too, so the rule is: spent <= share × (room + spent). Example: a node with a share of 1/4 has spent 20 units
// and sees 60 remaining. The others have probably spent these 60, so it may spend no more.
//
// - Counts from other regions and from stale nodes arrive later. Spending is remembered longer for them, and
//   separately: otherwise, units that near nodes have already reported would be held back twice.
// - A node may always spend its share of the refill as it arrives. Otherwise, a bucket that fills faster than counts
//   travel would never be used up.
// - Fractions of a unit are granted at random, so a hundred nodes with a share of 0.05 units each allow five units in
//   total, not none.

import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import type { Policy } from "../../../policy/policy.ts";
import { decodeDemand } from "../counts/demand.ts";
import type { ClusterView, GroupView, NodeContext } from "../counts/node-context.ts";
import type { ActiveKey } from "../counts/register.ts";
import {
  createAvailability,
  createRemoteUnits,
  isWindow,
  windowStart,
} from "../counts/remote-units.ts";
import { Levelling } from "./levelling.ts";

/** A key refills soon if that takes less than this many times the age of the other nodes' counts. */
const SOON = 10;

export class Shares {
  readonly #context: NodeContext;
  readonly #levelling: Levelling;
  readonly #availability = createAvailability();
  readonly #presumed = createRemoteUnits(MAX_LIMITS);
  /** This node's share of the demand for the present key, 0 to 1. Unreachable nodes are left out. */
  #share = 0;
  /** Share of the nodes whose counts arrive late: stale ones and those of other regions. */
  #lateShare = 0;
  /** Share that is reserved for unreachable nodes; 0 unless the policy has `partition: share`. */
  #unreachableShare = 0;
  /** Whether no other node reports demand for the present key. */
  #isAlone = false;

  constructor(context: NodeContext) {
    this.#context = context;
    this.#levelling = new Levelling(context);
  }

  /**
   * Sets the allowance of a key for the present round.
   * @param cost cost of the present request.
   * @param now steady clock, in microseconds.
   */
  setAllowance(key: ActiveKey, policy: Policy, cost: number, now: number): void {
    const { allowance } = key;
    const { intervalUs, cluster } = this.#context;
    const availability = this.#availability;
    this.#measure(key, policy);
    this.updateShares(key, policy);
    const { spent } = allowance;
    const lagUs = Math.max(groupOf(policy, cluster).lagUs, intervalUs / 2);
    const isLevelled = this.#levelling.level(key, policy, now);
    if (this.#levelling.forgive(key, policy, availability.remaining, lagUs, now) || isLevelled) {
      this.#measure(key, policy);
    }
    if (this.#unreachableShare > 0) this.#presume(key, policy, spent);
    else if (key.partition.presumed > 0 || key.partition.expectedRemaining !== 0)
      this.endDivision(key, policy);
    this.#updateRecentUnits(key, policy, spent, lagUs);
    allowance.round = cluster.round;
    let units = this.#allowanceOf(key, policy, cost, now);
    // Without demand elsewhere, the first request passes even if an equal share is less than its cost.
    // Without the strict rule, bursts.ts allows it, and informs the peers.
    const isFirst = this.#isAlone && allowance.recentUnitsLate === 0;
    if (isFirst && isStrict(policy, cluster)) units = Math.max(units, cost);
    allowance.grant(units, now);
    allowance.unitsPerUs =
      (this.#share * (1 - this.#unreachableShare) * availability.refill) / intervalUs;
    allowance.validUntil = availability.windowsEndAt;
  }

  #measure(key: ActiveKey, policy: Policy): void {
    const { store, intervalUs } = this.#context;
    store.measureAvailability(policy, key.counted, intervalUs, this.#availability);
  }

  /** Returns this node's share of the remaining units, less the spending that other nodes did not report yet. */
  #allowanceOf({ allowance }: ActiveKey, policy: Policy, cost: number, now: number): number {
    const { remaining, refill } = this.#availability;
    const share = this.#share;
    const lateShare = this.#lateShare;
    const unreported =
      (1 - share - lateShare) * allowance.recentUnits + lateShare * allowance.recentUnitsLate;
    const balance = share * remaining - unreported;
    if (balance <= 0 && lateShare > 0 && refill > 0) {
      const limit = smallestLimit(policy);
      // The bucket is full only because the others' counts have not arrived. A full bucket takes up no refill, so this
      // node keeps the part of its refill that it has not spent.
      if (remaining + refill >= limit) {
        allowance.addRefill(now);
        return Math.min(Math.max(allowance.left, 0), share * limit);
      }
    }
    return Math.max(balance, 0) + this.#context.random.next() * cost;
  }

  /** Adds `spent` to the recent spending of a key, and lets older spending decay as counts from other nodes arrive. */
  #updateRecentUnits({ allowance }: ActiveKey, policy: Policy, spent: number, lagUs: number): void {
    const { cluster, intervalUs } = this.#context;
    const group = groupOf(policy, cluster);
    const { near } = cluster;
    // If the key refills soon, an excess is soon repaid. Otherwise, remember spending for twice as long to avoid one.
    const refillUs = policy.limits.reduce((most, { windowUs }) => Math.max(most, windowUs), 0);
    const factor = this.#availability.refill > 0 && refillUs < SOON * lagUs ? 1 : 2;
    const nearUs = factor * Math.max(near.lagUs, intervalUs / 2);
    const { freshAsOf } = near;
    allowance.recentUnits = decay(
      allowance.recentUnits + spent,
      freshAsOf - allowance.recentAsOf,
      nearUs,
    );
    allowance.recentAsOf = Math.min(freshAsOf, this.#context.steady());
    // This time advances only when counts arrive, so spending does not decay while a reachable node sends nothing.
    const lateAsOf = policy.partition === "share" ? group.freshAsOf : group.reachableAsOf;
    const lateUs = factor * Math.max(farLagUs(group, near), lagUs);
    allowance.recentUnitsLate = decay(
      allowance.recentUnitsLate + spent,
      lateAsOf - allowance.recentLateAsOf,
      lateUs,
    );
    allowance.recentLateAsOf = Math.min(lateAsOf, this.#context.steady());
  }

  /**
   * Divides a key by demand between this node, late nodes and unreachable ones. Call it as soon as nodes become
   * unreachable: with `partition: share` they keep the share that they have at that moment.
   */
  updateShares(key: ActiveKey, policy: Policy): void {
    const { partition } = key;
    const { cluster, region, horizonUs, intervalUs } = this.#context;
    const keepsShares = policy.partition === "share";
    let near = 0;
    let late = 0;
    let unreachable = 0;
    for (const { node, demand: code, updatedAt } of key.counted.registers) {
      if (node.isObsolete || (policy.isRegional && node.region !== region)) continue;
      const demand = decodeDemand(code, (node.asOf - updatedAt) / horizonUs);
      if (keepsShares ? node.isStale : node.isUnreachable) unreachable += demand;
      else if (node.isStale || node.region !== region) late += demand;
      else near += demand;
    }
    const ownDemand = Math.max(key.demand.unitsPerSecond, 1_000_000 / horizonUs);
    const total = ownDemand + (near + late);
    const group = groupOf(policy, cluster);
    const { nodes, fresh, freshChangedAt } = group;
    this.#share = ownDemand / total;
    this.#lateShare = late / total;
    this.#unreachableShare = 0;
    this.#isAlone = near + late === 0 && (unreachable === 0 || !keepsShares);
    // Only counts that cover the first round of the key here show that no other node wants it. Until they arrive, this
    // node gets an equal share at most.
    const asOf = keepsShares ? group.allAsOf : group.reachableAsOf;
    const isCertain = cluster.hasJoined && key.demand.since + intervalUs < asOf;
    if (!isCertain) {
      const count = keepsShares ? fresh : group.reachable;
      this.#share = Math.min(this.#share, 1 / count);
      this.#lateShare = Math.max(count - cluster.near.fresh, 0) / count;
    }
    if (!keepsShares || fresh === nodes) {
      partition.since = 0;
      return;
    }
    // During a partition each side keeps the share that it had at the start, even if demand changes.
    if (partition.since !== freshChangedAt) {
      const isFirst = partition.since === 0;
      // #presume() then divides the balance at the last contact: the remaining units, and the spending of this side
      // since.
      const { spent } = key.allowance;
      if (isFirst)
        partition.expectedRemaining = spent - (key.allowance.recentUnitsLate + spent) / this.#share;
      // Each side measures the demand of the other slightly differently. Reserve the sampling error for the other side.
      const error = Math.sqrt(unreachable / (horizonUs / 1_000_000)) / 2;
      const measured = Math.min((unreachable + error) / (total + unreachable), 1);
      const before = partition.share;
      partition.share = isCertain ? measured : Math.max(measured, (nodes - fresh) / nodes);
      // Nodes may become unreachable one after another. Later ones also had a share of the units divided so far.
      const more = isFirst ? 0 : Math.max(partition.share - before, 0);
      partition.presumedFraction += more * Math.min(partition.divided, smallestLimit(policy));
      partition.since = freshChangedAt;
    }
    this.#unreachableShare = partition.share;
  }

  /** Charges the key as if the unreachable nodes had spent their share of the refill. */
  #presume(key: ActiveKey, policy: Policy, spent: number): void {
    const { partition } = key;
    const { remaining } = this.#availability;
    const gained = Math.max(remaining - (partition.expectedRemaining - spent), 0);
    partition.divided += gained;
    partition.presumedFraction += this.#unreachableShare * gained;
    const units = Math.floor(partition.presumedFraction);
    if (units > 0) {
      this.#presumed.present.fill(units);
      this.#context.store.addRemoteUnits(policy, key.counted, this.#presumed);
      this.#measure(key, policy);
      partition.presumed += units;
      partition.presumedFraction -= units;
    }
    partition.expectedRemaining = this.#availability.remaining;
  }

  /** Whether an idle key must keep its division for a partition. If all nodes are back, its division ends. */
  isDivided(key: ActiveKey, policy: Policy): boolean {
    const { partition } = key;
    if (partition.presumed === 0 && partition.since === 0) return false;
    const { fresh, nodes } = groupOf(policy, this.#context.cluster);
    if (fresh < nodes) return true;
    this.endDivision(key, policy);
    partition.since = 0;
    return false;
  }

  /** Gives back the presumed units that no node has spent: after a partition, and before the key gets other limits. */
  endDivision(key: ActiveKey, policy: Policy): void {
    const { partition } = key;
    if (partition.presumed > 0) {
      const now = this.#context.wall();
      let windows = 0;
      policy.limits.forEach((limit, index) => {
        const window = isWindow(limit) ? key.windows[windows++] : undefined;
        const hasEnded = window !== undefined && window.start < windowStart(limit, now);
        const units = hasEnded ? 0 : partition.presumed - (window?.presumedBefore ?? 0);
        this.#presumed.present[index] = -Math.max(units, 0);
      });
      this.#context.store.addRemoteUnits(policy, key.counted, this.#presumed);
      this.#measure(key, policy);
      partition.since = 0;
    }
    partition.reset();
    for (const window of key.windows) window.presumedBefore = 0;
  }
}

/**
 * Returns how long until the allowance may cover a cost, in microseconds: until the next round at most, which sets a
 * new allowance.
 */
export function estimateWaitUs(key: ActiveKey, cost: number, context: NodeContext): number {
  const nextRoundUs = Math.max(context.cluster.nextRoundAt - context.steady(), 1_000);
  const refillUs = (cost - key.allowance.left) / key.allowance.unitsPerUs;
  return refillUs > 0 && refillUs < nextRoundUs ? Math.ceil(refillUs) : nextRoundUs;
}

/** Whether this node must keep to its allowance, because other nodes may be using a key unseen. */
export function isStrict(policy: Policy, cluster: ClusterView): boolean {
  return policy.partition === "share" || !cluster.hasJoined;
}

/** Returns the nodes that share a policy's limits: those of this region if each region has its own part. */
function groupOf(policy: Policy, cluster: ClusterView): GroupView {
  return policy.isRegional ? cluster.near : cluster;
}

export function smallestLimit({ limits }: Policy): number {
  return limits.reduce((least, { limit }) => Math.min(least, limit), Number.POSITIVE_INFINITY);
}

/** Returns the part of recent spending that is left after a time, by exponential decay. */
function decay(units: number, passedUs: number, memoryUs: number): number {
  // Without other nodes `passedUs` is Infinity or NaN, and the result is 0.
  const left = units * Math.exp(-Math.max(passedUs, 0) / memoryUs);
  return left > 0.01 ? left : 0;
}

/** Returns the mean age of counts from reachable nodes of other regions, in microseconds; 0 if there are none. */
function farLagUs(group: GroupView, near: GroupView): number {
  const count = group.reachable - near.reachable;
  if (count <= 0) return 0;
  return (group.lagUs * (group.reachable - 1) - near.lagUs * (near.reachable - 1)) / count;
}
