// Rule 2. Units of other nodes arrive late. Meanwhile a bucket here may have been full, and lost the refill that would
// have replaced them. So late units are paid from that overflow first, like the excess bucket of RFC 2697.
//
// Example: a bucket of 100 refills at 2,000/s, and a peer reports the 190 units of its last 100 ms. Charged in full,
// they would leave a debt of 90. But the bucket here has lost 200 units of refill in that time, so it stays full.

import type { Policy } from "../../../policy/policy.ts";
import { maxCreditOf } from "../counts/credit.ts";
import { groupOf, type NodeContext } from "../counts/node-context.ts";
import type { Register } from "../counts/register.ts";
import { isWindow, usedOfLimit } from "../counts/remote-units.ts";

/**
 * Lowers the `units` of each bucket by those that it would have regained, had they been counted in time.
 * @param isInitial whether these are the first counts of the writer.
 */
export function payFromOverflow(
  context: NodeContext,
  register: Register,
  policy: Policy,
  isInitial: boolean,
  units: Float64Array,
): void {
  const { store, keys, cluster, intervalUs, steady } = context;
  const { key, node } = register;
  const now = steady();
  const lagUs = Math.max(now - groupOf(policy, cluster).reachableAsOf, 0) + intervalUs;
  const isAfterGap = isInitial || node.isUnreachable;
  const { spentHere } = key;
  const last = key.estimates?.uncapped;
  key.spentHere = 0;
  if (key.estimates) key.estimates.uncapped = undefined;
  for (let index = 0; index < policy.limits.length; index += 1) {
    const limit = policy.limits[index]!;
    const perUs = limit.limit / limit.windowUs;
    if (isWindow(limit) || (perUs * lagUs < 1 && !isAfterGap)) continue;
    const state = store.stateOf(policy, key);
    const used = usedOfLimit(policy, state, index);
    const late = units[index]!;
    if (isAfterGap) {
      // Assume that the whole refill of a partition overflowed, but go at least to the writer's level. At the first
      // contact, the two levels have no units in common, so they add up.
      const toLevel = register.usedAt(policy, index, now) - (Number.isFinite(node.asOf) ? used : 0);
      const gapUs = now - Math.max(node.asOf, node.startedAfter);
      const due = Math.max(late - perUs * gapUs, toLevel, 0);
      units[index] = Math.min(late, Math.ceil(due));
      continue;
    }
    // The overflow is the difference to a bucket that is never full. Without one, a bucket that has only units of this
    // node counts as having been full.
    const before = last?.used[index];
    let overflow = used > spentHere + maxCreditOf(context, policy) ? 0 : Number.POSITIVE_INFINITY;
    if (before !== undefined) overflow = used - (before + spentHere - perUs * (now - last!.at));
    overflow = Math.min(Math.max(overflow, 0), perUs * lagUs);
    units[index] = Math.max(late - Math.floor(overflow), 0);
    const estimates = keys.estimatesOf(key);
    estimates.uncapped ??= { at: now, used: new Array(policy.limits.length) };
    estimates.uncapped.used[index] = used - overflow + late;
  }
}
