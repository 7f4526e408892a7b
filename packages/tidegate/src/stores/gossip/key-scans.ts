// Work over all keys, a few at a time: releases the memory of idle keys, and sums the debts.

import { isHash } from "../../policy/counted-key.ts";
import type { GossipDebts } from "../../ports/telemetry.ts";
import type { NodeContext } from "./node-context.ts";
import { createAvailability, measureAvailability } from "./remote-units.ts";
import type { Shares } from "./shares.ts";

/** Each key is checked for expiry within this time, in microseconds. */
const SWEEP_US = 60_000_000;

/** Recent spending has decayed after this many times the age of the other nodes' counts. */
const DECAY_LAGS = 8;

/** Keys in each step of `sumDebts()`. */
const KEYS_PER_STEP = 1_000;

/** Removes expired keys from the store, and the numbers of active keys that have become idle. */
export function sweepKeys(context: NodeContext, shares: Shares): void {
  const { store, keys, cluster, intervalUs, policyOf, basePolicyOf } = context;
  const rounds = Math.ceil(SWEEP_US / intervalUs);
  for (const { table } of store.keys.tables())
    table.sweep(Math.ceil(table.keys.length / rounds), store.now());
  keys.filterActive((key, index) => {
    if (key.activeSince !== Number.POSITIVE_INFINITY) return true;
    if (cluster.reachableAsOf - key.demandAt <= DECAY_LAGS * cluster.lagUs) return true;
    const { name, policyName } = key.counted;
    const policy = policyOf(key.counted);
    if (policy === undefined) return false;
    // The override of a hashed key cannot be found again before its next request.
    const isOverridden = isHash(name) && policy !== basePolicyOf(policyName);
    if (!shares.isDivided(key, policy) && key.forgiven === 0 && !isOverridden) return false;
    const isDue = (cluster.round + index) % rounds === 0;
    return !isDue || store.countOf(policyName, name, store.now()) !== undefined;
  });
}

/** Sums the debts of all keys. Yields the running sums in steps, and the totals at the end. */
export function* sumDebts({ store }: NodeContext): Generator<GossipDebts> {
  const availability = createAvailability();
  const debts = { keys: 0, units: 0 };
  for (const { table } of store.keys.tables()) {
    for (let slot = 1; slot < table.keys.length; slot += 1) {
      if (slot % KEYS_PER_STEP === 0) yield debts;
      if (table.keys[slot] === undefined) continue;
      measureAvailability(table.limitsOf(slot), table.stateOf(slot, store.now()), 0, availability);
      if (availability.remaining >= 0) continue;
      debts.keys += 1;
      debts.units -= availability.remaining;
    }
  }
  yield debts;
}
