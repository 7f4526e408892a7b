// One node's share of `maxOvershoot`, under "hybrid" and under "gossip".

import { memoize } from "../../platform/memoize.ts";
import type { Policy } from "../policy.ts";

/** Returns the mean rate of the slowest limit, in units per microsecond. */
export const slowestRateOf = memoize(({ limits }: Policy) =>
  Math.min(...limits.map(({ limit, windowUs }) => limit / windowUs)),
);

/** Returns the units that each node may allow a key on credit. */
export function computeMaxCredit(policy: Policy, nodes: number): number {
  const { maxOvershoot, minCredit, maxCost } = policy;
  // 0.29 × 100 is slightly less than 29.
  const share = Math.floor((maxOvershoot * maxCost) / nodes + 1e-9);
  return Math.max(share, Math.min(minCredit, maxCost));
}

/** Returns the rate at which that credit comes back, in units per microsecond. */
export function computeCreditRate(policy: Policy, nodes: number): number {
  return (policy.maxOvershoot * slowestRateOf(policy)) / nodes;
}
