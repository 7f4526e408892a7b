// A byte for each slot of a table, in chunks. Most are 0, and a chunk exists only once one of its bytes is not.

export const CHUNK_BITS = 10;
export const CHUNK_SLOTS = 1 << CHUNK_BITS;
export const CHUNK_MASK = CHUNK_SLOTS - 1;

export class SlotNumbers {
  #chunks: (Uint8Array | undefined)[] = [];

  get(slot: number): number {
    return this.#chunks[slot >> CHUNK_BITS]?.[slot & CHUNK_MASK] ?? 0;
  }

  set(slot: number, value: number): void {
    if (value === this.get(slot)) return;
    this.#chunks[slot >> CHUNK_BITS] ??= new Uint8Array(CHUNK_SLOTS);
    this.#chunks[slot >> CHUNK_BITS]![slot & CHUNK_MASK] = value;
  }

  clear(): void {
    this.#chunks = [];
  }
}
