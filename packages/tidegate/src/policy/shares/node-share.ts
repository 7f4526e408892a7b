// The limits of one node while its store is down, under `onStoreFailure: "share"`. Each node then counts alone, so it
// gets the limits divided by the number of nodes. See docs/design/outages.md.
//
// A single request may cost more than such a share, and must not be locked out for the whole outage. Example: 10,000
// units a minute on 8 nodes are a share of 1,250. A cost of 1,500 is decided under a limit of 1,500 with the share's
// rate. So it passes if the share is unused, and again 72 s later. A window would forget the excess at its end, so each
// gets a "debt bucket" beside it, which enforces the rate.

import { type CompiledLimit, isBucket } from "../../algorithms/dispatch.ts";
import { bucketOf } from "../../algorithms/token-bucket/bucket-limit.ts";
import { type Policy, withOtherLimits } from "../policy.ts";
import { isQuota } from "../thresholds.ts";
import { partOfLimit } from "./share.ts";

/** For each policy: its share for ordinary costs, at the latest number of nodes. */
const cachedShares = new WeakMap<Policy, { readonly nodes: number; readonly share: Policy }>();

/**
 * Divides each limit by the number of nodes, but leaves room for `cost` if the whole limit has it. A share starts no
 * block, because a key that exceeds it may be far below its limit.
 */
export function shareOfPolicy(policy: Policy, nodes: number, cost = 0): Policy {
  if (nodes === 1 && policy.blockUs === 0) return policy;

  let cached = cachedShares.get(policy);
  if (cached?.nodes !== nodes) {
    cached = { nodes, share: createShare(policy, nodes, 0) };
    cachedShares.set(policy, cached);
  }
  return cost > cached.share.maxCost ? createShare(policy, nodes, cost) : cached.share;
}

function createShare(policy: Policy, nodes: number, cost: number): Policy {
  const parts: CompiledLimit[] = [];
  const debtBuckets: CompiledLimit[] = [];
  const limitNames = [...policy.limitNames];
  const nearRemaining = policy.nearRemaining.map((near) => Math.floor(near / nodes));

  for (const [index, whole] of policy.limits.entries()) {
    const part = partOfLimit(whole, 1, nodes);
    const canLockOut = !whole.soft && part.limit !== whole.limit;
    const needed = Math.min(cost, whole.limit);
    parts.push(canLockOut && needed > part.limit ? withRoom(part, needed) : part);

    if (canLockOut && isQuota(part)) {
      // The buckets follow all other limits. In a decision, each appears under the name of its window.
      debtBuckets.push(buildDebtBucket(part, needed));
      limitNames.push(limitNames[index]!);
      nearRemaining.push(nearRemaining[index]!);
    }
  }

  const share = withOtherLimits(policy, [...parts, ...debtBuckets]);
  return Object.freeze({ ...share, limitNames, nearRemaining });
}

/** Enlarges a share for one cost. Its `rule` stays the same, so that the key keeps its count. */
function withRoom(part: CompiledLimit, cost: number): CompiledLimit {
  if (isBucket(part)) return { ...part, ...bucketOf({ ...part, capacity: cost }), rule: part.rule };

  // A window gets room to spare, and leaves the decision to its debt bucket. With a limit of just `cost` it would have
  // to be empty, which takes a sliding window up to two lengths.
  return { ...part, limit: isQuota(part) ? cost + part.limit : cost };
}

/**
 * Returns a bucket with the rate of a window, to carry the debt of a large cost beyond the window's end. For other
 * costs it holds two shares, which is the most that the window allows at once.
 */
function buildDebtBucket({ limit, windowUs }: CompiledLimit, cost: number): CompiledLimit {
  // Its id contains its rate, so that the units of a larger share do not become the debt of a smaller one.
  const name = `debt-${limit}-${windowUs}`;
  const bucket: CompiledLimit = {
    algorithm: "token-bucket",
    ...bucketOf({ name, capacity: 2 * limit, units: limit, periodUs: windowUs }),
    id: name,
  };
  return cost > limit ? withRoom(bucket, cost) : bucket;
}
