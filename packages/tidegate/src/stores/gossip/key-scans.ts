// Work over all counted keys, a few at a time: removes unused keys, and sums the debts.

import type { GossipDebts } from "../../ports/telemetry.ts";
import type { CountedKeys } from "./counted-keys.ts";
import type { NodeContext } from "./node-context.ts";
import type { CountedKey } from "./register.ts";
import { createAvailability } from "./remote-units.ts";

/** Each round checks at least `SWEPT_KEYS` keys for removal, and enough to check all keys within `SWEEP_MS`. */
const SWEPT_KEYS = 100;
const SWEEP_MS = 60_000;

/** Keys in each step of `sumDebts()`. */
const KEYS_PER_STEP = 1_000;

/** Removes unused keys that have not changed for a while. */
export function sweepKeys(context: NodeContext, keys: CountedKeys): void {
  const { steady, retentionUs } = context;
  const now = steady();
  const part = context.intervalUs / 1_000 / SWEEP_MS;
  const count = Math.max(SWEPT_KEYS, Math.ceil(keys.size * part));
  for (const key of keys.sweep(count)) {
    if (key.activeSince !== Number.POSITIVE_INFINITY || !isUnused(context, key)) continue;
    const { own } = key;
    if (own !== undefined) {
      if (now - own.updatedAt <= retentionUs) continue;
      own.node.removeRegister(own);
      Object.assign(key, { own: undefined, units: 0, resets: 0, windows: [] });
    }
    if (key.registers.some(({ updatedAt }) => now - updatedAt <= 2 * retentionUs)) continue;
    for (const register of key.registers) register.node.removeRegister(register);
    keys.remove(key);
  }
}

function isUnused(context: NodeContext, key: CountedKey): boolean {
  const policy = context.policyOf(key);
  if (policy === undefined) return true;
  return context.store.decide(policy, key.name, 0, false).resetAfterMs === 0;
}

/** Sums the debts of all keys. Yields the running sums in steps, and the totals at the end. */
export function* sumDebts(context: NodeContext, keys: CountedKeys): Generator<GossipDebts> {
  const availability = createAvailability();
  const debts = { keys: 0, units: 0 };
  let count = 0;
  for (const key of keys.all()) {
    count += 1;
    if (count % KEYS_PER_STEP === 0) yield debts;
    const policy = context.policyOf(key);
    if (policy === undefined) continue;
    context.store.measureAvailability(policy, key, 0, availability);
    if (availability.remaining >= 0) continue;
    debts.keys += 1;
    debts.units -= availability.remaining;
  }
  yield debts;
}
