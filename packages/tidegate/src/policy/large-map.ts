// A map that grows without a long pause. A Map copies all its entries when it is full: 14 ms for 65,536 strings.

const PART_SIZE = 16_384;

/** Its order is that of insertion, until an entry is deleted. */
export class LargeMap<Value extends object> {
  readonly #parts: Map<string, Value>[] = [];

  get size(): number {
    return this.#parts.reduce((sum, { size }) => sum + size, 0);
  }

  get(key: string): Value | undefined {
    for (const part of this.#parts) {
      const value = part.get(key);
      if (value !== undefined) return value;
    }
    return undefined;
  }

  set(key: string, value: Value): void {
    const parts = this.#parts;
    const part = parts.find((part) => part.has(key)) ?? parts.find(({ size }) => size < PART_SIZE);
    if (part === undefined) parts.push(new Map([[key, value]]));
    else part.set(key, value);
  }

  delete(key: string): void {
    for (const part of this.#parts) part.delete(key);
  }

  *values(): Generator<Value> {
    for (const part of this.#parts) yield* part.values();
  }
}
