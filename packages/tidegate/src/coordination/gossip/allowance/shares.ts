// Calculates the allowance: how much of a key a node may spend until the next round. docs/gossip-allowance.md has each
// rule, with the scenario that needs it.
//
// A node's balance does not include the latest spending of other nodes. They probably spend in proportion to their
// demand too, so the rule is: spent <= share × (remaining + spent). Example: a node with a share of 1/4 has spent 20
// units and sees 60 remaining. The others have probably spent these 60, so it may spend no more.

import type { Policy } from "../../../policy/policy.ts";
import {
  type ClusterView,
  type GroupView,
  groupOf,
  type NodeContext,
} from "../counts/node-context.ts";
import type { ActiveKey } from "../counts/register.ts";
import { createAvailability, smallestLimit } from "../counts/remote-units.ts";
import { type DemandSplit, splitByDemand } from "./demand-split.ts";
import { Levelling } from "./levelling.ts";
import { endDivision, presumeUnits, reserveShare } from "./presumed-units.ts";

/**
 * Recent spending decays within this many times the mean age of the peers' counts. With 1, a flood gets a tenth more;
 * with more than 2, more callers near their limit are denied.
 */
const MEMORY_LAGS = 2;

/** A key that refills within this many lags repays an excess soon. One lag of memory is enough for it. */
const SOON_LAGS = 10;

/** Recent spending below this is rounded to 0, which exponential decay alone would never reach. */
const NEGLIGIBLE_UNITS = 0.01;

export class Shares {
  readonly #context: NodeContext;
  readonly #levelling: Levelling;
  readonly #availability = createAvailability();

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
    const reserved = reserveShare(this.#context, key, policy);
    this.#correctCount(key, policy, reserved, now);
    this.#updateRecentUnits(key, policy, now);
    const split = splitByDemand(this.#context, key, policy);
    const units = this.#unitsFor(key, policy, split, { cost, now });
    const { refill, windowsEndAt } = this.#availability;
    // A node that allows no bursts still allows the first request of a quiet key, whatever it costs.
    const isQuiet = split.isAlone && allowance.recentUnitsLate === 0;
    allowance.grant(isQuiet && isStrict(policy, cluster) ? Math.max(units, cost) : units, now);
    allowance.round = cluster.round;
    allowance.unitsPerUs = (split.share * (1 - reserved) * refill) / intervalUs;
    allowance.validUntil = windowsEndAt;
  }

  #unitsFor(
    key: ActiveKey,
    policy: Policy,
    split: DemandSplit,
    { cost, now }: { cost: number; now: number },
  ): number {
    const { cluster, random } = this.#context;
    const { remaining, surplus, refill } = this.#availability;
    const balance = Math.max(this.#balanceOf(key, split), 0);
    const limit = smallestLimit(policy);
    // The bucket is full only because the others' counts have not arrived. A full bucket takes up no refill, so this
    // node keeps the part of its refill that it has not spent.
    if (balance === 0 && split.lateShare > 0 && refill > 0 && remaining + refill >= limit) {
      key.allowance.addRefill(now);
      return Math.min(Math.max(key.allowance.left, 0), split.share * limit);
    }
    // No rounding is needed: `Bursts` decides this request, and sends an update to the peers.
    if (cost > balance && surplus > 0 && !isStrict(policy, cluster)) return balance;
    // Round at random, so that a hundred nodes with 0.05 units each allow five units in total, not none.
    return balance + random.next() * cost;
  }

  /** Applies levelling, forgiveness and presumed units to the count of a key. `#availability` then has the result. */
  #correctCount(key: ActiveKey, policy: Policy, reserved: number, now: number): void {
    const context = this.#context;
    const lagUs = this.#lagOf(groupOf(policy, context.cluster));
    this.#measure(key, policy);
    const isLevelled = this.#levelling.level(key, policy, now);
    const isForgiven = this.#levelling.forgive(
      key,
      policy,
      this.#availability.remaining,
      lagUs,
      now,
    );
    if (isLevelled || isForgiven) this.#measure(key, policy);
    if (reserved > 0) presumeUnits(context, key, policy, this.#availability);
    else if (endDivision(context, key, policy)) this.#measure(key, policy);
  }

  #measure(key: ActiveKey, policy: Policy): void {
    const { store, intervalUs } = this.#context;
    store.measureAvailability(policy, key.counted, intervalUs, this.#availability);
  }

  /** Returns this node's share of the remaining units, less the spending that other nodes did not report yet. */
  #balanceOf({ allowance }: ActiveKey, { share, lateShare }: DemandSplit): number {
    const nearShare = 1 - share - lateShare;
    const unreported = nearShare * allowance.recentUnits + lateShare * allowance.recentUnitsLate;
    return share * this.#availability.remaining - unreported;
  }

  /**
   * Adds the spending of the last allowance to the recent spending. That decays as counts arrive, not as time passes,
   * so it stays while a reachable node sends nothing.
   */
  #updateRecentUnits({ allowance }: ActiveKey, policy: Policy, now: number): void {
    const { cluster } = this.#context;
    const { near } = cluster;
    const group = groupOf(policy, cluster);
    const soonUs = SOON_LAGS * this.#lagOf(group);
    const refillsSoon =
      this.#availability.refill > 0 && policy.limits.every(({ windowUs }) => windowUs < soonUs);
    const lags = refillsSoon ? 1 : MEMORY_LAGS;
    const lateAsOf = policy.partition === "share" ? group.freshAsOf : group.reachableAsOf;
    allowance.recentUnits = decay(
      allowance.recentUnits + allowance.spent,
      near.freshAsOf - allowance.recentAsOf,
      lags * this.#lagOf(near),
    );
    allowance.recentUnitsLate = decay(
      allowance.recentUnitsLate + allowance.spent,
      lateAsOf - allowance.recentLateAsOf,
      lags * Math.max(farLagUs(group, near), this.#lagOf(group)),
    );
    // Without peers these times are Infinity, and nothing would decay after the peers are back.
    allowance.recentAsOf = Math.min(near.freshAsOf, now);
    allowance.recentLateAsOf = Math.min(lateAsOf, now);
  }

  /** Returns the mean age of a group's counts. On average, a unit waits for half a round before it is published. */
  #lagOf({ lagUs }: GroupView): number {
    return Math.max(lagUs, this.#context.intervalUs / 2);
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

/** Returns the part of recent spending that is left after a time, by exponential decay. */
function decay(units: number, passedUs: number, memoryUs: number): number {
  const left = units * Math.exp(-Math.max(passedUs, 0) / memoryUs);
  return left > NEGLIGIBLE_UNITS ? left : 0;
}

/** Returns the mean age of counts from reachable nodes of other regions, in microseconds; 0 if there are none. */
function farLagUs(group: GroupView, near: GroupView): number {
  const count = group.reachable - near.reachable;
  if (count <= 0) return 0;
  return (group.lagUs * (group.reachable - 1) - near.lagUs * (near.reachable - 1)) / count;
}
