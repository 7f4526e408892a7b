/**
 * Visits the values of a Map or a Set in turn, and starts over at its end. The collection may change meanwhile. It
 * keeps its iterator, because a new one would have to skip all entries that were deleted at the front.
 */
export class RoundRobin<Value> {
  readonly #collection: { values(): Iterator<Value, undefined> };
  #iterator: Iterator<Value, undefined>;

  constructor(collection: { values(): Iterator<Value, undefined> }) {
    this.#collection = collection;
    this.#iterator = collection.values();
  }

  /** Returns undefined if the collection is empty. */
  next(): Value | undefined {
    const { done, value } = this.#iterator.next();
    if (!done) return value;

    this.#iterator = this.#collection.values();
    return this.#iterator.next().value;
  }
}
