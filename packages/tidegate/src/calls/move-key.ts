// Moves the counts of a key to another name, for the service, which replaces a credential by its hash.
//
// Both names may have a count: requests may have arrived under the new name before the move, or another node may have
// used the old one since. The larger count then stays as it is, with its plan and its past. The smaller one is recent,
// so its units are charged now.

import type { Limiter } from "../limiter.ts";
import type { Policy } from "../policy/policy.ts";
import type { Awaitable } from "../ports/awaitable.ts";
import { type CallContext, contextOf } from "./call-context.ts";
import { createParts } from "./requests/parts.ts";
import type { PolicyEntry } from "./requests/policy-entry.ts";
import { type CounterReading, readKey } from "./usage/read-key.ts";

export interface KeyMove {
  readonly policy: string;
  /** As the store has it. The limiter's `storedKey` turns it into the new name. */
  readonly key: string;
  /** Renames one counter in the policy's store. Without `to`, it removes the counter. */
  rename(policy: Policy, from: string, to: string | undefined): Awaitable<void>;
}

/** @throws if the store fails. The move can then be repeated. */
export async function moveKey(limiter: Limiter, { policy, key, rename }: KeyMove): Promise<void> {
  const context = contextOf(limiter);
  const entry = context.entryOf(policy);
  const newKey = context.storedKey?.(policy, key) ?? key;
  if (newKey === key) return;

  const readUnder = async (name: string) => {
    const view: CallContext = { ...context, storedKey: () => name };
    const { counters } = await readKey(createParts(view, { policy, key }, { withFixed: true }));
    return counters;
  };
  const [ofOld, ofNew] = await Promise.all([readUnder(key), readUnder(newKey)]);

  for (const unit of entry.units.values()) {
    const older = ofOld.find(({ name }) => name === unit.name);
    const newer = ofNew.find(({ name }) => name === unit.name);
    const keepsOlder = weigh(older) >= weigh(newer);
    await rename(older?.policy ?? unit, key, keepsOlder ? newKey : undefined);

    const replaced = keepsOlder ? newer : older;
    if (replaced !== undefined) await addCounter(entry, newKey, replaced);
  }
}

/** Returns the units of a counter's fullest limit, and those of its closed periods. */
function weigh(counter: CounterReading | undefined): number {
  const units = counter?.limits.map(({ used, held }) => used + held) ?? [];
  const closed = counter?.closedPeriods.map(({ used }) => used) ?? [];
  return closed.reduce((sum, used) => sum + used, Math.max(0, ...units));
}

/** Adds the units and the block of a counter that is gone. */
async function addCounter(
  { store, coordination }: PolicyEntry,
  key: string,
  { policy, limits, blockedUntil, at }: CounterReading,
): Promise<void> {
  // Each gossiping node moves its own copy of the count, so all of them would charge the same units.
  if (coordination === "gossip") return;

  const cost = Math.max(0, ...limits.map(({ used }) => used));
  if (cost > 0)
    await store.run({ kind: "take", parts: [{ policy, key, cost }], chargeDenied: true });
  if (blockedUntil > at) {
    await store.run({ kind: "block", part: { policy, key, cost: 0 }, forUs: blockedUntil - at });
  }
}
