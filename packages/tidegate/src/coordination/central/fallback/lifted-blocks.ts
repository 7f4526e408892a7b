// Ends a block in a node's memory once the store has allowed the key. The count stays, or a flapping store would hand
// out a limit with each outage. That count may still deny the key, but it starts no second block.

import { metadataOf } from "../../../algorithms/state/metadata.ts";
import { memoize } from "../../../platform/memoize.ts";
import { type Policy, withOtherLimits } from "../../../policy/policy.ts";
import type { Part } from "../../../ports/store.ts";
import type { InMemory } from "../../../stores/memory/memory-store.ts";

/**
 * Marks a lifted block. It is stored in the key's `choice`, which the fallback ignores and the next charge replaces.
 */
const LIFTED = "(lifted)";

/** @param askedAt when the store was called. A later block stays. */
export function liftBlock(memory: InMemory, policy: Policy, key: string, askedAt: number): void {
  const location = memory.keys.findAnywhere(policy, key);
  if (!location?.table.isBlocked(location.slot)) return;
  const { blockedUntil, blockUs } = metadataOf(location.table.wholeOf(location.slot, memory.now()));
  if (blockedUntil - blockUs > askedAt) return;
  location.table.unblock(location.slot);
  location.table.choose(location.slot, LIFTED);
}

/** Whether a key under `blockFor` has not been charged since its block was lifted. */
export function isLifted(memory: InMemory, { policy, key }: Part): boolean {
  const location = policy.blockUs > 0 && memory.keys.findAnywhere(policy, key);
  return (
    !!location && metadataOf(location.table.wholeOf(location.slot, memory.now())).choice === LIFTED
  );
}

export const withoutBlock = memoize((policy: Policy) => withOtherLimits(policy, policy.limits));
