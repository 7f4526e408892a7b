// A token bucket's debt is bounded. Units of peers beyond that bound are "forgiven": remembered, but not charged. When
// the limits of the key change, there may be room for them, and this file charges them after all.

import type { Policy } from "../../../policy/policy.ts";
import { isWindow, usedOfLimit } from "../counts/availability.ts";
import { type ActiveKey, countWriters } from "../counts/counted-key.ts";
import type { NodeContext } from "../counts/node-context.ts";
import { createRemoteUnits } from "../counts/remote-units.ts";

/**
 * Raises each bucket of a key to the percentage in use that the peer last reported, but by at most the forgiven units.
 *
 * That cap is needed because the report may refer to the old limits. Say a peer reported 100 % of a limit of 10, and
 * 50 units were forgiven. If the limit rises to 1,000, we charge those 50, and not 100 % of 1,000.
 */
export function chargeForgiven(context: NodeContext, key: ActiveKey, policy: Policy): void {
  const forgiven = key.takeForgiven();
  if (forgiven === undefined) return;

  const { store, cluster, wall, steady } = context;
  const now = wall();
  const steadyNow = steady();
  const state = store.stateOf(policy, key.counted);

  const units = createRemoteUnits(policy.limits.length);
  units.writers = countWriters(key.counted, cluster.nodes);
  for (const [index, limit] of policy.limits.entries()) {
    const usedHere = usedOfLimit(policy, state, index);
    const usedByPeer = Math.ceil(forgiven.register.usedAt(policy, index, steadyNow));
    const missing = Math.max(usedByPeer - usedHere, 0);
    units.present[index] = isWindow(limit) ? 0 : Math.min(missing, forgiven.units);
  }
  store.addRemoteUnits(policy, key.counted, units, now);
}
