// The units that other nodes allow arrive late. Meanwhile a bucket here may have been full, and lost the refill that
// would have replaced them. That lost refill is its overflow. So late units are paid from the overflow first, like the
// excess bucket of RFC 2697. This is rule 2 of docs/design/gossip-protocol.md.
//
// Example: a bucket of 100 refills at 2,000/s, and a peer reports the 190 units of its last 100 ms. Charged in full,
// they would leave a debt of 90. But the bucket here has lost 200 units of refill in that time, so it stays full.
//
// There are two ways to find the overflow:
//
// - `payFromOverflow()` measures it, if the peer reports regularly.
// - `payAfterSilence()` estimates it, if the peer is new or was unreachable.
//
// Both get `lateUnits` by limit, and lower them to the units that the store must still be charged. They do so in place,
// for speed: they run for every key of every message.

import type { Policy } from "../../../policy/policy.ts";
import { isWindow, usedOfLimit } from "../counts/availability.ts";
import type { CountedKey, Register, Twin } from "../counts/counted-key.ts";
import { maxCreditOf } from "../counts/credit.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";

/**
 * To measure the overflow, each bucket has a twin, which keeps refilling when it is full. The overflow is the distance
 * between the two. Each report starts a new twin. For example, in units in use:
 *
 *                            bucket   twin   overflow
 *   before the report            10    -30         40
 *   after 25 late units          10     -5         15    the bucket is charged nothing
 *   after 25 more                20     20          0    the bucket is charged 10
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
    let overflow = 0;
    if (twinUsed !== undefined) {
      overflow = Math.min(Math.max(used - twinUsed, 0), maxOverflow);
    } else if (wasProbablyFull(context, key, policy, used)) {
      overflow = maxOverflow;
    }

    // The bucket is charged only the late units beyond the overflow. The twin is charged all of them.
    const late = lateUnits[index]!;
    lateUnits[index] = Math.max(late - Math.floor(overflow), 0);
    const twinBeforeCharge = used - overflow;
    nextTwin ??= { at: now, used: new Array(policy.limits.length) };
    nextTwin.used[index] = twinBeforeCharge + late;
  }

  // The new twin includes the units that this node has spent so far.
  key.startReportInterval();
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

  // Since the last report, the twin has been charged the units of this node, and has refilled without a bound.
  const refilled = refillPerUs * (now - twin.at);
  return usedThen + key.spentSinceReport - refilled;
}

/** For a bucket without a twin. If this node's own units and credit explain its level, it was full before them. */
function wasProbablyFull(
  context: NodeContext,
  key: CountedKey,
  policy: Policy,
  used: number,
): boolean {
  return used <= key.spentSinceReport + maxCreditOf(context, policy);
}

/**
 * Charges the larger of two estimates, but never more than the late units. Say a peer reports 1,020 units after a
 * silence of 10 s, and the bucket refills at 100/s:
 *
 * - The refill of the silence pays for 1,000 units, which leaves 20.
 * - Our bucket must end up as empty as the peer's. If that has 80 units in use and ours 30, this takes 50.
 *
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
  key.startReportInterval();

  for (const [index, limit] of policy.limits.entries()) {
    if (isWindow(limit)) continue;

    const late = lateUnits[index]!;
    const refillPerUs = limit.limit / limit.windowUs;
    const unpaidByRefill = late - refillPerUs * silenceUs;

    const usedHere = usedOfLimit(policy, store.stateOf(policy, key), index);
    const usedByPeer = register.usedAt(policy, index, now);
    // At the first contact, the two buckets have no units in common, so they add up.
    const neededToMatchPeer = isFirstContact ? usedByPeer : usedByPeer - usedHere;

    const charge = Math.ceil(Math.max(unpaidByRefill, neededToMatchPeer, 0));
    lateUnits[index] = Math.min(late, charge);
  }
}
