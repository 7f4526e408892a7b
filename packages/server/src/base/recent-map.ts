// A map of bounded size, which forgets the entries that were set longest ago.

import { ownCopy } from "tidegate/internal/options";

/** It has two generations. When the newer one is full, the older one is dropped. */
export class RecentMap<Value> {
  readonly #generationSize: number;
  #newer = new Map<string, Value>();
  #older = new Map<string, Value>();

  constructor(maxSize: number) {
    this.#generationSize = maxSize / 2;
  }

  get(key: string): Value | undefined {
    return this.#newer.get(key) ?? this.#older.get(key);
  }

  set(key: string, value: Value): void {
    if (this.#newer.size >= this.#generationSize) {
      this.#older = this.#newer;
      this.#newer = new Map();
    }
    this.#newer.set(ownCopy(key), value);
  }
}
