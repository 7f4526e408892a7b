// Divides limits, for nodes or regions that decide without a common store.

import { type CompiledLimit, isBucket } from "../../algorithms/dispatch.ts";
import {
  type BucketLimit,
  bucketOf,
  MAX_FILL_US,
} from "../../algorithms/token-bucket/bucket-limit.ts";

/**
 * Returns `weight` parts out of `whole` of a limit: the same rule with fewer units, rounded down, but at least one. All
 * parts together allow no more than the limit, or than one unit each if that is more. A limit of 0 stays 0.
 */
export function partOfLimit(limit: CompiledLimit, weight: number, whole: number): CompiledLimit {
  if (limit.limit === 0) return limit;
  const units = Math.max(Math.floor((limit.limit * weight) / whole), 1);
  if (!isBucket(limit)) return Object.freeze({ ...limit, limit: units });
  const bucket = partOfBucket(limit, units, weight, whole);
  return Object.freeze({ ...limit, ...bucket });
}

/**
 * Divides the rate of a bucket. The period grows if the units per period are not divisible, which keeps the rate exact.
 */
function partOfBucket(
  limit: BucketLimit,
  capacity: number,
  weight: number,
  whole: number,
): BucketLimit {
  const { name, soft } = limit;
  // Larger products are inexact. The rate is then rounded, never up.
  const max = Math.max(Math.floor(2 ** 52 / (capacity * limit.units)), 1);
  const scale = Math.min(max / weight, 1);
  const periodUs = Math.min(Math.ceil(limit.periodUs * whole * scale), MAX_FILL_US);
  const units = limit.units * Math.max(Math.floor(weight * scale), 1);
  return bucketOf({ capacity, units, periodUs, name, soft });
}
