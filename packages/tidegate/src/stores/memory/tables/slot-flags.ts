// A flag for each slot of a KeyTable. Like the table, the flags are kept in chunks, so that growth copies nothing. A
// chunk is allocated only when one of its flags is first set.

/** The high bits of a slot are the number of its chunk, and the low CHUNK_BITS are its position in that chunk. */
export const CHUNK_BITS = 10;
export const CHUNK_SLOTS = 1 << CHUNK_BITS;
const CHUNK_MASK = CHUNK_SLOTS - 1;

export class SlotFlags {
  readonly #chunks: (Uint8Array | undefined)[] = [];
  /** Number of flags that are set. Only this class writes it. */
  count = 0;

  has(slot: number): boolean {
    return this.#chunks[slot >> CHUNK_BITS]?.[slot & CHUNK_MASK] === 1;
  }

  set(slot: number, isSet: boolean): void {
    if (isSet === this.has(slot)) return;

    const chunk = this.#chunks[slot >> CHUNK_BITS] ?? new Uint8Array(CHUNK_SLOTS);
    this.#chunks[slot >> CHUNK_BITS] = chunk;
    chunk[slot & CHUNK_MASK] = isSet ? 1 : 0;
    this.count += isSet ? 1 : -1;
  }
}
