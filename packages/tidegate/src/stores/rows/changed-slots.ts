// The slots of one table that plain checks have changed, as a bit for each. With a million keys in use, a set of their
// names made a call over gRPC a fifth slower.

import type { KeyTable } from "../memory/key-table.ts";
import { CHUNK_SLOTS } from "../memory/slot-flags.ts";

export class ChangedSlots {
  readonly policy: string;
  readonly table: KeyTable;
  /** The table's count when the first slot was added. */
  readonly shrinks: number;
  #bits = new Int32Array(32);

  constructor(policy: string, table: KeyTable) {
    this.policy = policy;
    this.table = table;
    this.shrinks = table.shrinks;
  }

  add(slot: number): void {
    const at = slot >> 5;
    if (at >= this.#bits.length) {
      const bits = new Int32Array(2 * at);
      bits.set(this.#bits);
      this.#bits = bits;
    }
    this.#bits[at]! |= 1 << slot;
  }

  /** Returns the slots in short lists, and in ascending order, in which the table is read fastest. */
  *lists(): Generator<number[]> {
    for (let at = 0; at < this.#bits.length; ) {
      const slots: number[] = [];
      for (; at < this.#bits.length && slots.length < CHUNK_SLOTS; at += 1)
        for (let bits = this.#bits[at]!; bits !== 0; bits &= bits - 1)
          slots.push(32 * at + 31 - Math.clz32(bits & -bits));
      yield slots;
    }
  }
}
