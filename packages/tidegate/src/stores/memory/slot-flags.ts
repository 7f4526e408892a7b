// A flag for each slot of a table, in chunks. A chunk exists only once one of its flags has been set.

export const CHUNK_BITS = 10;
export const CHUNK_SLOTS = 1 << CHUNK_BITS;
export const CHUNK_MASK = CHUNK_SLOTS - 1;

export class SlotFlags {
  readonly #chunks: (Uint8Array | undefined)[] = [];
  /** Number of flags that are set. */
  count = 0;

  has(slot: number): boolean {
    return this.#chunks[slot >> CHUNK_BITS]?.[slot & CHUNK_MASK] === 1;
  }

  set(slot: number, isSet: boolean): void {
    if (isSet === this.has(slot)) return;
    this.count += isSet ? 1 : -1;
    this.#chunks[slot >> CHUNK_BITS] ??= new Uint8Array(CHUNK_SLOTS);
    this.#chunks[slot >> CHUNK_BITS]![slot & CHUNK_MASK] = isSet ? 1 : 0;
  }
}
