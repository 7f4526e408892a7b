// Lists the keys and records of a memory store that have changed since the last save, by their names. Plain checks use
// the faster ChangedSlots instead, if their key has a slot.

import type { Policy } from "../../policy/policy.ts";
import type { RecordLocation } from "./command-records.ts";

interface ChangedKeys {
  readonly policy: Policy;
  readonly keys: Set<string>;
  /** Whether the ledgers of these keys must be saved too. Only commands change a ledger. */
  hasCommands: boolean;
}

export class ChangedNames {
  readonly #keysByPolicy = new Map<string, ChangedKeys>();
  readonly #records: RecordLocation[] = [];
  #size = 0;

  /** The number of keys and records. */
  get size(): number {
    return this.#size;
  }

  get policies(): Iterable<Readonly<ChangedKeys>> {
    return this.#keysByPolicy.values();
  }

  get records(): readonly RecordLocation[] {
    return this.#records;
  }

  addKey(policy: Policy, key: string, changedBy: "check" | "command"): void {
    let changed = this.#keysByPolicy.get(policy.name);
    if (changed === undefined) {
      changed = { policy, keys: new Set(), hasCommands: false };
      this.#keysByPolicy.set(policy.name, changed);
    }

    const sizeBefore = changed.keys.size;
    changed.keys.add(key);
    this.#size += changed.keys.size - sizeBefore;
    if (changedBy === "command") changed.hasCommands = true;
  }

  addRecord(record: RecordLocation): void {
    this.#records.push(record);
    this.#size += 1;
  }
}
