// Caches the limits that callers choose. The limiter checks a list of `ownLimits` once, and then finds it by reference.

import type { CheckRequest, Limit, Limiter } from "tidegate";
import { validateLimit } from "tidegate/validation";

/** Beyond this number, the oldest list is dropped. That loses no count: the next request creates the list again. */
const MAX_LISTS = 1_000;

const lists = new Map<string, readonly Limit[]>();

/**
 * Returns the same list for equal limits.
 * @throws TidegateError INVALID_OPTION if the limit is invalid.
 */
export function ownLimitsOf(limit: Limit): readonly Limit[] {
  const name = Object.values(limit).join(" ");
  let limits = lists.get(name);
  if (limits === undefined) {
    limits = validateLimit(limit);
    if (lists.size >= MAX_LISTS) lists.delete(lists.keys().next().value!);
    lists.set(name, limits);
  }
  return limits;
}

/**
 * Whether the `ownLimits` of a request can deny it: the policy is no shadow, and the key has no override.
 * @throws TidegateError if the policy does not accept these limits.
 */
export function enforcesOwnLimits(
  limiter: Limiter,
  { policy, key, ownLimits }: CheckRequest & { readonly policy: string },
): boolean {
  const own = limiter.describe(policy, undefined, ownLimits);
  return !own.shadow && own === limiter.describe(policy, key, ownLimits);
}
