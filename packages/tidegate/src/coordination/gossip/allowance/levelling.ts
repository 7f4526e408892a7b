// Brings the level of a bucket closer to its level on the other nodes of the region. All nodes count the same units,
// but their levels may differ: a debt has a floor, and units were presumed for unreachable nodes. Without levelling, a
// node with a deeper debt than the others would allow nothing while they use up the refill. A step towards the mean
// leaves the sum of all levels as it is.
//
// Only buckets that are used up are levelled. Published levels also differ by the units allowed between two
// publications, and a step towards their mean would make correct counts wrong until the bucket is full.

import { type CompiledLimit, consumed } from "../../../algorithms/dispatch.ts";
import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { stateOfLimit } from "../../../algorithms/state.ts";
import type { Policy } from "../../../policy/policy.ts";
import { unitsAfter } from "../counts/cut.ts";
import { limitIdsOf } from "../counts/limit-ids.ts";
import type { NodeContext } from "../counts/node-context.ts";
import { type ActiveKey, type Register, registersOf } from "../counts/register.ts";
import { createRemoteUnits, isWindow } from "../counts/remote-units.ts";

/** Part of the distance to the mean that each round covers. */
const STEP = 0.1;

/**
 * The largest fraction of a bucket that successive steps may give back in total. Published levels are noisy and each
 * node rounds at random, so without a bound the levels of all nodes could drift down together.
 */
const MAX_GIVEN = 1 / 3;

/** A bucket counts as used up if it contains no more than the refill of this many rounds. */
const REFILL_ROUNDS = 2;

/** A level that is older than this many rounds is left out of the mean. A node with requests publishes more often. */
const RECENT_ROUNDS = 4;

/** If a level is this much lower than the refill can explain, it was published before a burst, and is ignored too. */
const BURST_PERCENT = 10;

/** Late counts cause short debts too. So a debt must last for this many times their age before it is forgiven. */
const FORGIVE_AFTER_LAGS = 10;

export class Levelling {
  readonly #context: NodeContext;
  readonly #units = createRemoteUnits(MAX_LIMITS);

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /**
   * Moves a key one step towards the mean, and returns whether anything changed.
   * @param now steady clock, in microseconds.
   */
  level(key: ActiveKey, policy: Policy, now: number): boolean {
    const { own } = key;
    if (own === undefined || !this.#isRecent(own, now)) return false;
    if (own.ids.text !== limitIdsOf(policy.limits).text) return false;
    return this.#charge(key, policy, (limit, index) => {
      if (isFreshlyReset(key, limit)) return 0;
      const mean = this.#meanLevel(own, policy, index, now);
      const distance = ((mean - own.levelOf(index)) * limit.limit) / 100;
      const step = Math.floor(STEP * distance + this.#context.random.next());
      const units = step === 0 ? 0 : boundStep(key, limit, index, step);
      if (policy.partition !== "share") return units;
      // With `partition: share`, levels differ because the nodes have presumed different numbers of units. Adjust the
      // presumed units, because a change to the count itself would outlast the partition.
      key.partition.presumedDue += units;
      return 0;
    });
  }

  /**
   * Cancels a debt that has lasted for longer than the bucket takes to fill. A real debt is repaid by then; this one
   * consists of units that the other nodes have forgiven. Returns whether anything changed.
   * @param lagUs age of the other nodes' counts, in microseconds.
   */
  forgive(key: ActiveKey, policy: Policy, remaining: number, lagUs: number, now: number): boolean {
    if (remaining >= 0) {
      key.inDebtSince = Number.POSITIVE_INFINITY;
      return false;
    }
    key.inDebtSince = Math.min(key.inDebtSince, now);
    const state = this.#context.store.stateOf(policy, key.counted);
    if (state === undefined) return false;
    return this.#charge(key, policy, (limit, index) => {
      if (now - key.inDebtSince <= Math.max(limit.windowUs, FORGIVE_AFTER_LAGS * lagUs)) return 0;
      return Math.min(limit.limit - consumed(limit, stateOfLimit(policy.limits, state, index)), 0);
    });
  }

  /** Charges units to each bucket of a key, or gives them back if they are below 0. Returns whether there were any. */
  #charge(
    key: ActiveKey,
    policy: Policy,
    unitsOf: (limit: CompiledLimit, index: number) => number,
  ) {
    let isChanged = false;
    for (let index = 0; index < policy.limits.length; index += 1) {
      const limit = policy.limits[index]!;
      const units = isWindow(limit) ? 0 : unitsOf(limit, index);
      this.#units.present[index] = units;
      key.partition.expectedRemaining -= units;
      isChanged ||= units !== 0;
    }
    if (isChanged) this.#context.store.addRemoteUnits(policy, key.counted, this.#units);
    return isChanged;
  }

  /**
   * Returns the mean level of a limit over all nodes of this region that published the key lately, this one included.
   * Levels from other regions are too old to use. Returns this node's level if none is used up.
   */
  #meanLevel(ownRegister: Register, policy: Policy, index: number, now: number): number {
    const limit = policy.limits[index]!;
    const usedUp = this.#levelAfter(limit, REFILL_ROUNDS);
    const lowest = this.#levelAfter(limit, REFILL_ROUNDS + RECENT_ROUNDS) - BURST_PERCENT;
    const { region } = this.#context;
    let sum = ownRegister.levelOf(index);
    if (sum < lowest) return sum;
    let highest = sum;
    let count = 1;
    for (const register of ownRegister.key.registers) {
      const { node } = register;
      if (node.isStale || node.region !== region || !this.#isRecent(register, now)) continue;
      const level = register.findLevel(policy, index);
      if (level === undefined || level < lowest) continue;
      sum += level;
      highest = Math.max(highest, level);
      count += 1;
    }
    return highest > usedUp ? sum / count : ownRegister.levelOf(index);
  }

  /** Returns the level of an empty bucket after some rounds of refill, in percent. Rounded up, like published ones. */
  #levelAfter({ windowUs }: CompiledLimit, rounds: number): number {
    return Math.ceil(100 * (1 - (rounds * this.#context.intervalUs) / windowUs));
  }

  #isRecent({ updatedAt }: Register, now: number): boolean {
    return now - updatedAt <= RECENT_ROUNDS * this.#context.intervalUs;
  }
}

/**
 * Whether the key was reset, and has spent too little since to use up the bucket. In that case, any level that shows a
 * used-up bucket was published before the reset.
 */
function isFreshlyReset({ counted }: ActiveKey, { limit }: CompiledLimit): boolean {
  if (counted.cleared === undefined) return false;
  let units = 0;
  for (const register of registersOf(counted))
    units += unitsAfter(counted.cleared, register.node.instance, register);
  return units < limit;
}

/** Clamps a step so that the total given back stays within MAX_GIVEN, and updates that total. */
function boundStep(key: ActiveKey, { limit }: CompiledLimit, index: number, step: number): number {
  key.givenBack ??= [];
  const given = key.givenBack[index] ?? 0;
  const units = Math.max(step, Math.min(given - Math.floor(MAX_GIVEN * limit), 0));
  // The total stops at 0, so that a charge does not permit giving back more later. The charge may be gone by then, if
  // the bucket has filled or its debt has reached the floor.
  key.givenBack[index] = Math.max(given - units, 0);
  return units;
}
