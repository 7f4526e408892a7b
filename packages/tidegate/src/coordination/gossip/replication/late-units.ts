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
import type { CountedKey, Register, Twin } from "../counts/counted-key.ts";
import { maxCreditOf } from "../counts/credit.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";

/**
 * The usual case: the peer reports regularly. To measure the overflow, each bucket has a twin, which keeps refilling
 * when it is full. If the bucket has 10 units in use and its twin -30, then 40 have overflowed.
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

  let nextTwin: Twin | undefined;
  for (let index = 0; index < policy.limits.length; index += 1) {
    const limit = policy.limits[index]!;
    const refillPerUs = limit.limit / limit.windowUs;
    // Older overflow was lost before these units were spent, so it cannot pay for them.
    const maxOverflow = refillPerUs * lagUs;
    if (isWindow(limit) || maxOverflow < 1) continue;

    const used = usedOfLimit(policy, store.stateOf(policy, key), index);
    const twinUsed = usedByTwin(key, index, refillPerUs, now);
    const lostRefill =
      twinUsed === undefined
        ? guessLostRefill(context, key, policy, used)
        : Math.max(used - twinUsed, 0);
    const overflow = Math.min(lostRefill, maxOverflow);

    // The bucket is charged only the late units beyond the overflow. The twin is charged all of them, so that it keeps
    // the rest of the overflow for the next report.
    const late = lateUnits[index]!;
    lateUnits[index] = Math.max(late - Math.floor(overflow), 0);
    nextTwin ??= { at: now, used: new Array(policy.limits.length) };
    nextTwin.used[index] = used - overflow + late;
  }

  key.dropTwin();
  if (nextTwin !== undefined) {
    keys.ensureEstimates(key).twin = nextTwin;
  }
}

/** Returns the units that the twin of a bucket has in use now; undefined if the bucket has no twin yet. */
function usedByTwin(
  key: CountedKey,
  index: number,
  refillPerUs: number,
  now: number,
): number | undefined {
  const twin = key.estimates?.twin;
  const usedThen = twin?.used[index];
  if (twin === undefined || usedThen === undefined) return undefined;

  return usedThen + key.spentHere - refillPerUs * (now - twin.at);
}

/**
 * For a bucket that has no twin yet. If this node's own units explain its level, we assume that it was full for long
 * before them, and has lost any amount of refill. Otherwise we assume that it has lost none.
 */
function guessLostRefill(
  context: NodeContext,
  key: CountedKey,
  policy: Policy,
  used: number,
): number {
  const wasFull = used <= key.spentHere + maxCreditOf(context, policy);
  return wasFull ? Number.POSITIVE_INFINITY : 0;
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
  const silenceUs = now - Math.max(peer.asOf, peer.previousRunEnd);
  const isFirstContact = !Number.isFinite(peer.asOf);
  key.dropTwin();

  for (const [index, limit] of policy.limits.entries()) {
    if (isWindow(limit)) continue;

    const late = lateUnits[index]!;
    const refillPerUs = limit.limit / limit.windowUs;
    const beyondRefill = late - refillPerUs * silenceUs;

    const usedHere = usedOfLimit(policy, store.stateOf(policy, key), index);
    const usedByPeer = register.usedAt(policy, index, now);
    // At the first contact, the two buckets have no units in common, so they add up.
    const toMatchPeer = isFirstContact ? usedByPeer : usedByPeer - usedHere;

    const charge = Math.ceil(Math.max(beyondRefill, toMatchPeer, 0));
    lateUnits[index] = Math.min(late, charge);
  }
}
