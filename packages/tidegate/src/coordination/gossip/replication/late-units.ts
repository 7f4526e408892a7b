// The units that other nodes allow arrive late. Meanwhile a bucket here may have been full, and lost the refill that
// would have replaced them. That lost refill is its overflow. So late units are paid from the overflow first, like the
// excess bucket of RFC 2697. This is rule 2 of docs/gossip-rules.md.
//
// Example: a bucket of 100 refills at 2,000/s, and a peer reports the 190 units of its last 100 ms. Charged in full,
// they would leave a debt of 90. But the bucket here has lost 200 units of refill in that time, so it stays full.
//
// Both functions get `lateUnits` by limit, and lower them to the units that the store must still be charged. They do so
// in place, for speed: they run for every key of every message.

import type { Policy } from "../../../policy/policy.ts";
import { isWindow, usedOfLimit } from "../counts/availability.ts";
import type { CountedKey, Register } from "../counts/counted-key.ts";
import { maxCreditOf } from "../counts/credit.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";

/**
 * The usual case: the peer reports regularly. To measure the overflow, each bucket has an uncapped twin, which keeps
 * refilling when it is full. If the bucket has 10 units in use and its twin -30, then 40 have overflowed.
 */
export function payFromOverflow(
  context: NodeContext,
  key: CountedKey,
  policy: Policy,
  lateUnits: Float64Array,
): void {
  const { store, keys, cluster, intervalUs, steady } = context;
  const now = steady();
  // The longest time that the units of a reachable peer can have been on their way.
  const lagUs = Math.max(now - groupOf(policy, cluster).reachableAsOf, 0) + intervalUs;

  const { spentHere } = key;
  const twin = key.estimates?.uncapped;
  key.restartOverflow();

  for (let index = 0; index < policy.limits.length; index += 1) {
    const limit = policy.limits[index]!;
    const refillPerUs = limit.limit / limit.windowUs;
    // Older overflow was lost before these units were spent, so it cannot pay for them.
    const maxOverflow = refillPerUs * lagUs;
    if (isWindow(limit) || maxOverflow < 1) continue;

    const used = usedOfLimit(policy, store.stateOf(policy, key), index);
    const lastUsedByTwin = twin?.used[index];
    let overflow = 0;
    if (twin !== undefined && lastUsedByTwin !== undefined) {
      const usedByTwin = lastUsedByTwin + spentHere - refillPerUs * (now - twin.at);
      overflow = Math.min(Math.max(used - usedByTwin, 0), maxOverflow);
    } else if (used <= spentHere + maxCreditOf(context, policy)) {
      // There is no twin yet. This node's own units explain the bucket's level, so assume that it was full before them.
      overflow = maxOverflow;
    }

    // The new twin is charged all late units, and the bucket only those beyond the overflow.
    const late = lateUnits[index]!;
    const estimates = keys.ensureEstimates(key);
    estimates.uncapped ??= { at: now, used: new Array(policy.limits.length) };
    estimates.uncapped.used[index] = used - overflow + late;
    lateUnits[index] = Math.max(late - Math.floor(overflow), 0);
  }
}

/**
 * For a peer that is new or was unreachable. The whole refill of its silence counts as overflow, but the bucket ends up
 * no fuller than the peer's. For example, 10 s at 100/s pay for 1,000 of 1,020 late units. If the peer has 80 in use
 * and this node 30, the charge is 50 instead of 20.
 * @param register the peer's report about the key.
 */
export function payAfterSilence(
  { store, steady }: NodeContext,
  register: Register,
  policy: Policy,
  lateUnits: Float64Array,
): void {
  const { key, node: peer } = register;
  const now = steady();
  const silenceUs = now - Math.max(peer.asOf, peer.startedAfter);
  const isFirstContact = !Number.isFinite(peer.asOf);
  key.restartOverflow();

  for (const [index, limit] of policy.limits.entries()) {
    if (isWindow(limit)) continue;

    const late = lateUnits[index]!;
    const beyondRefill = late - (limit.limit / limit.windowUs) * silenceUs;

    const usedHere = usedOfLimit(policy, store.stateOf(policy, key), index);
    const usedByPeer = register.usedAt(policy, index, now);
    // At the first contact, the two buckets have no units in common, so they add up.
    const toMatchPeer = isFirstContact ? usedByPeer : usedByPeer - usedHere;

    const charge = Math.ceil(Math.max(beyondRefill, toMatchPeer, 0));
    lateUnits[index] = Math.min(late, charge);
  }
}
