// The limits of one node under `onStoreFailure: "share"`. See docs/design/outages.md.
//
// Example: 10,000 units a minute on 8 nodes are a share of 1,250. A cost of 1,500 is decided under a limit of 1,500
// with the share's rate. So it passes if the share is unused, and again 72 s later.

import { type CompiledLimit, isBucket } from "../../algorithms/dispatch.ts";
import { bucketOf } from "../../algorithms/token-bucket/bucket-limit.ts";
import { type Policy, withOtherLimits } from "../policy.ts";
import { isQuota } from "../thresholds.ts";
import { partOfLimit } from "./share.ts";

/** The last share of each policy. */
const lastShares = new WeakMap<Policy, { readonly nodes: number; readonly share: Policy }>();

/**
 * Divides each limit by the number of nodes, but leaves room for `cost` if the whole limit has it. A share starts no
 * block, because a key that exceeds it may be far below its limit.
 */
export function shareOfPolicy(policy: Policy, nodes: number, cost = 0): Policy {
  if (nodes === 1 && policy.blockUs === 0) return policy;
  if (lastShares.get(policy)?.nodes !== nodes)
    lastShares.set(policy, { nodes, share: createShare(policy, nodes, 0) });
  const { share } = lastShares.get(policy)!;
  return cost > share.maxCost ? createShare(policy, nodes, cost) : share;
}

function createShare(policy: Policy, nodes: number, cost: number): Policy {
  const limitNames = [...policy.limitNames];
  const nearRemaining = policy.nearRemaining.map((near) => Math.floor(near / nodes));
  const debts: CompiledLimit[] = [];
  const limits = policy.limits.map((whole, index): CompiledLimit => {
    const part = partOfLimit(whole, 1, nodes);
    if (whole.soft || part.limit === whole.limit) return part;
    const needed = Math.min(cost, whole.limit);
    if (isQuota(part)) {
      debts.push(buildDebtBucket(part, needed));
      limitNames.push(limitNames[index]!);
      nearRemaining.push(nearRemaining[index]!);
    }
    return needed > part.limit ? withRoom(part, needed) : part;
  });
  const share = withOtherLimits(policy, [...limits, ...debts]);
  return Object.freeze({ ...share, limitNames, nearRemaining });
}

/** Enlarges a share for one cost. Its rule stays the same, and so does its count. */
function withRoom(part: CompiledLimit, cost: number): CompiledLimit {
  if (isBucket(part)) return { ...part, ...bucketOf({ ...part, capacity: cost }), rule: part.rule };
  // A window leaves the decision to its bucket: a sliding one takes up to two lengths to become empty.
  return { ...part, limit: isQuota(part) ? cost + part.limit : cost };
}

/**
 * Returns a bucket with the rate of a window, to carry the debt of a large cost beyond the window's end. For other
 * costs it holds two shares, which is the most that the window allows at once.
 */
function buildDebtBucket({ limit, windowUs }: CompiledLimit, cost: number): CompiledLimit {
  // Named by its rate, so that the units of a larger share do not become the debt of a smaller one.
  const name = `debt-${limit}-${windowUs}`;
  const bucket: CompiledLimit = {
    algorithm: "token-bucket",
    ...bucketOf({ name, capacity: 2 * limit, units: limit, periodUs: windowUs }),
    id: name,
  };
  return cost > limit ? withRoom(bucket, cost) : bucket;
}
