// Rule 5. With `partition: share`, a side with 2 of 5 nodes may spend 2/5 of the units that a key has left, and 2/5 of
// its refill. Source: P. O'Neil, "The Escrow Transactional Method" (1986).

import type { Policy } from "../../../policy/policy.ts";
import { groupOf, type NodeContext } from "./node-context.ts";
import type { CountedKey, Share } from "./register.ts";
import { createAvailability } from "./remote-units.ts";

/**
 * Returns this side's share of each limit; undefined if the key has its whole limit. Call it before any units are
 * counted, so that all nodes of the side divide the same balance.
 */
export function advanceShares(
  context: NodeContext,
  key: CountedKey,
  policy: Policy,
): Share[] | undefined {
  if (policy.partition !== "share") return undefined;
  const { cluster, store, keys, intervalUs, wall } = context;
  const { reachable, nodes } = groupOf(policy, cluster);
  if (reachable === nodes) {
    if (key.estimates) key.estimates.shares = undefined;
    return undefined;
  }
  const part = reachable / nodes;
  const now = wall();
  const whole = createAvailability();
  const estimates = keys.estimatesOf(key);
  estimates.shares = policy.limits.map(({ limit }, index) => {
    store.measureAvailability(policy, key, intervalUs, whole, index);
    const last = estimates.shares?.[index];
    const refill = part * whole.refill;
    const left =
      last?.part === part && now < last.until
        ? last.left + (refill * Math.max(now - last.at, 0)) / intervalUs
        : part * whole.remaining;
    return { part, left: Math.min(left, part * limit), refill, at: now, until: whole.windowsEndAt };
  });
  return estimates.shares;
}
