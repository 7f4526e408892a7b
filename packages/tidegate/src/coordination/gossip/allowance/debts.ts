// Measures, for telemetry, by how much the keys of a gossiping node exceed their limits. The store may have many
// keys, so the sum is a generator, whose caller can let other work run between its steps.

import type { GossipDebts } from "../../../ports/telemetry.ts";
import { createAvailability, measureAvailability } from "../counts/availability.ts";
import type { NodeContext } from "../counts/node-context.ts";

/** `sumDebts()` pauses after this many keys. */
const DEBT_KEYS_PER_STEP = 1_000;

/** Sums the units by which keys exceed their limits. Yields one object repeatedly: its last values are the totals. */
export function* sumDebts({ store }: NodeContext): Generator<GossipDebts> {
  const availability = createAvailability();
  const debts = { keys: 0, units: 0 };

  for (const { table } of store.keys.tables()) {
    // Slot 0 never holds a key.
    for (let slot = 1; slot < table.keys.length; slot += 1) {
      if (slot % DEBT_KEYS_PER_STEP === 0) yield debts;
      if (table.keys[slot] === undefined) continue;

      measureAvailability(table.limitsOf(slot), table.stateOf(slot, store.now()), 0, availability);
      if (availability.remaining < 0) {
        debts.keys += 1;
        debts.units -= availability.remaining;
      }
    }
  }
  yield debts;
}
