// During an outage of the shared store, a node counts in its own memory, and a policy with `blockFor` may block a key
// there. Once the store is back and allows that key, the block in memory is lifted.
//
// The count in memory outlasts its outage, so in the next one it may still deny the key. It must not start a second
// block for the same excess, and so the key is marked.

import { metadataOf } from "../../../algorithms/state/metadata.ts";
import { memoize } from "../../../platform/memoize.ts";
import { type Policy, withOtherLimits } from "../../../policy/policy.ts";
import type { Part } from "../../../ports/store.ts";
import type { InMemory } from "../../../stores/memory/memory-store.ts";

/**
 * The mark is stored as the key's `choice`, which normally names the plan of its last check. The fallback has no other
 * use for that field. Each check overwrites it, which removes the mark unless keepLifted() is called.
 */
const LIFTED = "(lifted)";

/** @param askedAt when the store was called. A block that began after that stays. */
export function liftBlock(memory: InMemory, policy: Policy, key: string, askedAt: number): void {
  const location = memory.keys.findAsStored(policy, key);
  if (!location?.table.isBlocked(location.slot)) return;

  const { table, slot } = location;
  const { blockedUntil, blockUs } = metadataOf(table.stateWithMetadata(slot, memory.now()));
  const blockedAt = blockedUntil - blockUs;
  if (blockedAt > askedAt) return;

  table.unblock(slot);
  table.setChoice(slot, LIFTED, memory.now());
}

/** Call it after a denial of a key whose block was lifted. */
export function keepLifted(memory: InMemory, { policy, key }: Part): void {
  const location = memory.keys.findAsStored(policy, key);
  location?.table.setChoice(location.slot, LIFTED, memory.now());
}

/** Whether a key under `blockFor` has not been charged since its block was lifted. */
export function isLifted(memory: InMemory, { policy, key }: Part): boolean {
  if (policy.blockUs === 0) return false;

  const location = memory.keys.findAsStored(policy, key);
  if (location === undefined) return false;

  const { choice } = metadataOf(location.table.stateWithMetadata(location.slot, memory.now()));
  return choice === LIFTED;
}

/** Returns a policy with the same limits, but without `blockFor`, which withOtherLimits() leaves out of its copy. */
export const withoutBlock = memoize((policy: Policy) => withOtherLimits(policy, policy.limits));
