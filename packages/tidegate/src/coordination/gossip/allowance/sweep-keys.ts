// Frees the memory of keys that a gossiping node no longer needs, a little in each round.
//
// A key is "active" while it gets requests on this node. It then has a record with its demand: its rate of requests.

import { isHash } from "../../../policy/counted-key.ts";
import type { ActiveKey } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";

/** Each key is checked for expiry within this time. */
const SWEEP_PERIOD_US = 60_000_000;

/** Removes some expired keys from the store, and deactivates the idle keys. Call it in each round of gossip. */
export function sweepKeys(context: NodeContext): void {
  const { store, keys, cluster, intervalUs } = context;
  const roundsPerSweep = Math.ceil(SWEEP_PERIOD_US / intervalUs);

  for (const { table } of store.keys.tables()) {
    const slotsPerRound = Math.ceil(table.keys.length / roundsPerSweep);
    table.sweep(slotsPerRound, store.now());
  }

  keys.filterActive((key, index) => {
    if (!key.demand.isIdle) return true;
    if (!isNeededWhileIdle(key, context)) return false;

    // Such a key stays until its count has expired. Each has its turn in one round of a sweep, chosen by its index.
    const isItsTurn = (cluster.round + index) % roundsPerSweep === 0;
    return !isItsTurn || hasCount(key, context);
  });
}

function hasCount({ counted }: ActiveKey, { store }: NodeContext): boolean {
  return store.counts.get(counted.policyName, counted.name, store.now()) !== undefined;
}

/** Whether the record of an idle key has facts that could not be found again. */
function isNeededWhileIdle(key: ActiveKey, { policyOf, basePolicyOf }: NodeContext): boolean {
  const { name, policyName } = key.counted;
  const policy = policyOf(key.counted);
  if (policy === undefined) return false;

  // The override of a hashed key cannot be looked up before its next request brings the full name.
  const hasHiddenOverride = isHash(name) && policy !== basePolicyOf(policyName);
  return hasHiddenOverride || key.forgivenUnits !== 0;
}
