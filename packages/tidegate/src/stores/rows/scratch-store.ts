// The empty memory store into which a batch of calls loads its rows from a database. To create a store takes a tenth of
// the time of a single check in SQLite, so the last one is emptied and used again. A batch runs synchronously, so the
// process needs only one.

import { InMemory } from "../memory/memory-store.ts";
import { FIRST_SLOT } from "../memory/tables/key-table.ts";

/** The highest bound that a memory store accepts. A batch stays far below it, so no key is evicted. */
const MAX_BYTES = 2 ** 29;
/** An emptied table keeps its first chunk, so a store that has seen many policies is not worth keeping. */
const MAX_SPARE_TABLES = 16;

let spare: InMemory | undefined;
let databaseTime = 0;
const clock = { now: () => databaseTime, steady: () => databaseTime, steppedUs: 0 };

/** Returns an empty store that never sweeps, and whose clock stands at `now`. */
export function borrowStore(now: number): InMemory {
  const memory = spare ?? new InMemory({ clock, sweepSlots: 0, maxBytes: MAX_BYTES });
  spare = undefined;
  databaseTime = now;
  return memory;
}

/** Keeps a store for the next batch if it is cheap to empty: if it has nothing but keys, in a few tables. */
export function returnStore(memory: InMemory): void {
  const { records, steps } = memory.commands;
  const hasOnlyKeys = records.size + steps.ledgers.records.size + steps.waiters.records.size === 0;
  const tables = [...memory.keys.tables()];
  if (!hasOnlyKeys || tables.length > MAX_SPARE_TABLES) return;

  for (const { table } of tables) {
    for (let slot = FIRST_SLOT; table.size > 0; slot += 1) {
      table.remove(slot);
    }
  }
  spare = memory;
}
