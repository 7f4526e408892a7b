// Values that many keys of a table share: lists of limits, and choices. The size of each counts once.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { bytesOfMetadata, type KeyMetadata } from "../../algorithms/state/metadata.ts";

/** Size of a limit in a list, in bytes, as measured. With own `limits`, each key may have its own list. */
const LIMIT_BYTES = 400;

/** Size of the counts of all tables of a store, in bytes. */
export interface MemoryUsage {
  bytes: number;
}

export class SharedValues {
  readonly #usage: MemoryUsage;
  /** Number of keys with each list of limits. */
  readonly #holders = new Map<readonly CompiledLimit[], number>();
  readonly #choices = new Map<string, { readonly metadata: KeyMetadata; holders: number }>();

  constructor(usage: MemoryUsage) {
    this.#usage = usage;
  }

  /** Keys whose only extra is the same choice share one object, whose size counts once. Returns that object. */
  countChoice(metadata: KeyMetadata, change: 1 | -1): KeyMetadata {
    const shared = this.#choices.get(metadata.choice) ?? { metadata, holders: 0 };
    if (shared.holders === 0 || shared.holders + change === 0)
      this.#usage.bytes += change * bytesOfMetadata(metadata);
    shared.holders += change;
    if (shared.holders === 0) this.#choices.delete(metadata.choice);
    else this.#choices.set(metadata.choice, shared);
    return shared.metadata;
  }

  /** The size of a list counts once, for as long as any slot has it. */
  countLimits(limits: readonly CompiledLimit[], change: 1 | -1): void {
    const before = this.#holders.get(limits) ?? 0;
    const after = before + change;
    if (after === 0) this.#holders.delete(limits);
    else this.#holders.set(limits, after);
    if (before === 0 || after === 0) this.#usage.bytes += change * LIMIT_BYTES * limits.length;
  }
}
