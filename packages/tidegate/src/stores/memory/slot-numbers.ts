// A number for each slot of a table, in chunks. Most are 0, and a chunk exists only once one of its numbers is not.

export const CHUNK_BITS = 10;
export const CHUNK_SLOTS = 1 << CHUNK_BITS;
export const CHUNK_MASK = CHUNK_SLOTS - 1;

type ChunkType = typeof Uint8Array | typeof Float64Array;

export class SlotNumbers {
  readonly #Chunk: ChunkType;
  #chunks: (Uint8Array | Float64Array | undefined)[] = [];

  constructor(Chunk: ChunkType) {
    this.#Chunk = Chunk;
  }

  get(slot: number): number {
    return this.#chunks[slot >> CHUNK_BITS]?.[slot & CHUNK_MASK] ?? 0;
  }

  set(slot: number, value: number): void {
    if (value === this.get(slot)) return;
    this.#chunks[slot >> CHUNK_BITS] ??= new this.#Chunk(CHUNK_SLOTS);
    this.#chunks[slot >> CHUNK_BITS]![slot & CHUNK_MASK] = value;
  }

  clear(): void {
    this.#chunks = [];
  }
}
