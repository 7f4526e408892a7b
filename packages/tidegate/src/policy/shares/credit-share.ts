// Computes a node's credit: the units that it may allow a key without asking the store or telling its peers. Under
// "hybrid" and "gossip", all nodes together may have the fraction `maxOvershoot` of a limit on credit.
//
// Example: 1,000 a minute with a `maxOvershoot` of 0.25 on 5 nodes. Each node has 50 units, and regains 50 a minute.

import { memoize } from "../../platform/memoize.ts";
import type { Policy } from "../policy.ts";

/** Returns the mean rate of the slowest limit, in units per microsecond. */
export const slowestRateOf = memoize(({ limits }: Policy) =>
  Math.min(...limits.map(({ limit, windowUs }) => limit / windowUs)),
);

/** Returns the units that each node may allow a key on credit. */
export function computeMaxCredit(policy: Policy, nodes: number): number {
  const { maxOvershoot, minCredit, maxCost } = policy;
  // `maxCost` is the smallest limit. The addend is for rounding errors: in doubles, 0.29 × 100 is slightly below 29.
  const share = Math.floor((maxOvershoot * maxCost) / nodes + 1e-9);
  return Math.max(share, Math.min(minCredit, maxCost));
}

/** Returns the rate at which that credit comes back, in units per microsecond. */
export function computeCreditRate(policy: Policy, nodes: number): number {
  return (policy.maxOvershoot * slowestRateOf(policy)) / nodes;
}
