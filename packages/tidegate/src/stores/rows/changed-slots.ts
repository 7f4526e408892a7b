// Marks the slots of one KeyTable that plain checks have changed since the last save, with a bit for each slot. With a
// million keys in use, a set of their names made each call to the service a fifth slower.

import type { KeyTable } from "../memory/tables/key-table.ts";
import { CHUNK_SLOTS } from "../memory/tables/slot-flags.ts";

const WORD_SHIFT = 5;
const SLOTS_PER_WORD = 1 << WORD_SHIFT;

export class ChangedSlots {
  readonly policy: string;
  readonly table: KeyTable;
  /** The table's `shrinks` when the marking began. If that has changed since, keys have moved to other slots. */
  readonly shrinks: number;
  #words = new Int32Array(CHUNK_SLOTS / SLOTS_PER_WORD);

  constructor(policy: string, table: KeyTable) {
    this.policy = policy;
    this.table = table;
    this.shrinks = table.shrinks;
  }

  add(slot: number): void {
    const index = slot >> WORD_SHIFT;
    if (index >= this.#words.length) {
      const grown = new Int32Array(2 * index);
      grown.set(this.#words);
      this.#words = grown;
    }
    this.#words[index]! |= 1 << (slot % SLOTS_PER_WORD);
  }

  /** Returns the marked slots in short lists, and in ascending order, in which the table is read fastest. */
  *lists(): Generator<number[]> {
    let index = 0;
    while (index < this.#words.length) {
      const slots: number[] = [];
      while (index < this.#words.length && slots.length < CHUNK_SLOTS) {
        appendSlots(slots, SLOTS_PER_WORD * index, this.#words[index]!);
        index += 1;
      }
      yield slots;
    }
  }
}

/** Appends a slot for each bit that is set in a word. Its lowest bit stands for `firstSlot`. */
function appendSlots(slots: number[], firstSlot: number, word: number): void {
  let slot = firstSlot;
  for (let bits = word; bits !== 0; bits >>>= 1) {
    if (bits & 1) slots.push(slot);
    slot += 1;
  }
}
