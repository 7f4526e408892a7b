// Divides a limit among nodes or regions that decide without a common store. Example: one part out of three of a window
// of 100 is a window of 33. Of a bucket of 100 at 10/s, it is a bucket of 33 that regains 10 units in 3 s.

import { type CompiledLimit, isBucket } from "../../algorithms/dispatch.ts";
import {
  type BucketLimit,
  bucketOf,
  MAX_EXACT,
  MAX_FILL_US,
} from "../../algorithms/token-bucket/bucket-limit.ts";

/**
 * Returns `weight` parts out of `totalWeight` of a limit. Its units are rounded down, but to at least one. So all parts
 * together allow no more than the limit, or than one unit each if that is more. A limit of 0 stays 0.
 */
export function partOfLimit(
  limit: CompiledLimit,
  weight: number,
  totalWeight: number,
): CompiledLimit {
  if (limit.limit === 0) return limit;

  const units = Math.max(Math.floor((limit.limit * weight) / totalWeight), 1);
  if (!isBucket(limit)) return Object.freeze({ ...limit, limit: units });

  const bucket = partOfBucket(limit, { capacity: units, weight, totalWeight });
  return Object.freeze({ ...limit, ...bucket });
}

/** Divides the rate without a fraction: `units` per period become `units × weight` per `totalWeight` periods. */
function partOfBucket(
  limit: BucketLimit,
  { capacity, weight, totalWeight }: { capacity: number; weight: number; totalWeight: number },
): BucketLimit {
  // A bucket is exact only while capacity × units is at most MAX_EXACT. If the weight is too large for that, both
  // weights are scaled down, and the rate is rounded down. Usually the scale is 1.
  const maxWeight = Math.max(Math.floor(MAX_EXACT / (capacity * limit.units)), 1);
  const scale = Math.min(maxWeight / weight, 1);

  const periodUs = Math.min(Math.ceil(limit.periodUs * totalWeight * scale), MAX_FILL_US);
  const units = limit.units * Math.max(Math.floor(weight * scale), 1);
  return bucketOf({ capacity, units, periodUs, name: limit.name, soft: limit.soft });
}
