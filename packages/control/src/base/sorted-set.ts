// A set that stays sorted. Its items are in chunks, so a change moves only a few hundred, even among a million.

const MAX_CHUNK_LENGTH = 1_024;

/** Describes a position: it is true for all items before that, and false for all others. */
export type IsBefore<Item> = (item: Item) => boolean;

export class SortedSet<Item> {
  readonly #order: (a: Item, b: Item) => number;
  /** None is empty. */
  readonly #chunks: Item[][] = [];
  #size = 0;

  /** @param order returns 0 for two items that count as the same. */
  constructor(order: (a: Item, b: Item) => number) {
    this.#order = order;
  }

  get size(): number {
    return this.#size;
  }

  /** Does nothing if it has the item already. */
  add(item: Item): void {
    const { chunk, chunkIndex, index } = this.#locate((other) => this.#order(other, item) < 0);
    if (this.#isAt(chunk, index, item)) return;

    if (chunk.length === 0) this.#chunks.push(chunk);
    chunk.splice(index, 0, item);
    this.#size += 1;
    if (chunk.length > MAX_CHUNK_LENGTH) {
      this.#chunks.splice(chunkIndex + 1, 0, chunk.splice(MAX_CHUNK_LENGTH / 2));
    }
  }

  delete(item: Item): void {
    const { chunk, chunkIndex, index } = this.#locate((other) => this.#order(other, item) < 0);
    if (!this.#isAt(chunk, index, item)) return;

    chunk.splice(index, 1);
    this.#size -= 1;
    if (chunk.length === 0) this.#chunks.splice(chunkIndex, 1);
  }

  countBefore(isBefore: IsBefore<Item>): number {
    const { chunkIndex, index } = this.#locate(isBefore);
    return this.#chunks.slice(0, chunkIndex).reduce((count, { length }) => count + length, index);
  }

  /** Returns the items from a position on, in their order. The set must not change while they are read. */
  *from(isBefore: IsBefore<Item>): Generator<Item> {
    const { chunk, chunkIndex, index } = this.#locate(isBefore);
    yield* chunk.slice(index);
    for (const later of this.#chunks.slice(chunkIndex + 1)) yield* later;
  }

  /** The position after all items is the end of the last chunk. An empty set gets a chunk that is not yet stored. */
  #locate(isBefore: IsBefore<Item>) {
    const chunks = this.#chunks;
    const chunksBefore = countLeading(chunks, (chunk) => isBefore(chunk.at(-1)!));
    const chunkIndex = Math.min(chunksBefore, Math.max(chunks.length - 1, 0));
    const chunk = chunks[chunkIndex] ?? [];
    return { chunk, chunkIndex, index: countLeading(chunk, isBefore) };
  }

  #isAt(chunk: readonly Item[], index: number, item: Item): boolean {
    return index < chunk.length && this.#order(chunk[index]!, item) === 0;
  }
}

/** A binary search. */
function countLeading<Item>(items: readonly Item[], isBefore: IsBefore<Item>): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(items[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
