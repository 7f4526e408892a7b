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

  const needsMoreRoom = cost > cached.share.maxCost;
  return needsMoreRoom ? createShare(policy, nodes, cost) : cached.share;
}

/** One limit of a share, with the values by which decisions describe it. */
interface LimitOfShare {
  readonly limit: CompiledLimit;
  readonly name: string;
  readonly nearRemaining: number;
}

function createShare(policy: Policy, nodes: number, cost: number): Policy {
  const parts: LimitOfShare[] = [];
  const debtBuckets: LimitOfShare[] = [];
  for (const [index, whole] of policy.limits.entries()) {
    const { part, debtBucket } = divideLimit(whole, nodes, cost);

    // In a decision, a debt bucket appears as its window.
    const name = policy.limitNames[index]!;
    const nearRemaining = Math.floor(policy.nearRemaining[index]! / nodes);
    parts.push({ limit: part, name, nearRemaining });
    if (debtBucket !== undefined) debtBuckets.push({ limit: debtBucket, name, nearRemaining });
  }

  const all = [...parts, ...debtBuckets];
  const limits = all.map(({ limit }) => limit);
  const limitNames = all.map(({ name }) => name);
  const nearRemaining = all.map((shared) => shared.nearRemaining);
  return Object.freeze(withOtherLimits(policy, limits, { limitNames, nearRemaining }));
}

/** Returns a node's part of one limit, with room for `cost`, and a debt bucket if it is a window or a log. */
function divideLimit(
  whole: CompiledLimit,
  nodes: number,
  cost: number,
): { part: CompiledLimit; debtBucket?: CompiledLimit } {
  const part = partOfLimit(whole, 1, nodes);

  // A soft limit denies nothing, and a part that is as large as the whole limit has room for the same costs.
  const canLockOut = !whole.soft && part.limit !== whole.limit;
  if (!canLockOut) return { part };

  const neededUnits = Math.min(cost, whole.limit);
  const fits = neededUnits <= part.limit;
  const isWindowOrLog = isQuota(part);
  if (!isWindowOrLog) return { part: fits ? part : withCapacity(part, neededUnits) };

  // With a limit of just 1,500, a cost of 1,500 would pass only in an empty window, and a sliding window takes up to
  // two lengths to empty. So the window gets 1,500 + 1,250, and leaves the decision to its debt bucket.
  const window = fits ? part : { ...part, limit: neededUnits + part.limit };
  return { part: window, debtBucket: buildDebtBucket(part, neededUnits) };
}

/**
 * Returns a bucket or a concurrency limit with another capacity. The `rule` of a bucket contains its capacity, but
 * must stay: a store converts a count if the rule changes, and large and small costs must share one count.
 */
function withCapacity(limit: CompiledLimit, capacity: number): CompiledLimit {
  if (!isBucket(limit)) return { ...limit, limit: capacity };
  return { ...limit, ...bucketOf({ ...limit, capacity }), rule: limit.rule };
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
  return cost > limit ? withCapacity(bucket, cost) : bucket;
}
