// Caches that share one budget of bytes, however many of them there are.

import { fnv1a } from "./fnv1a.ts";

/** A cache, as the budget needs it. A Map is one. */
interface Cache {
  delete(key: string): unknown;
}

interface Entry {
  /** From referWeakly(). */
  readonly cache: { deref(): Cache | undefined };
  readonly key: string;
  readonly bytes: number;
}

export class CacheBudget {
  readonly #maxBytes: number;
  readonly #entries: Entry[] = [];
  #bytes = 0;
  #evictions = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Counts a new entry of a cache, and evicts others until it fits. */
  add(entry: Entry): void {
    this.#bytes += entry.bytes;
    while (this.#bytes > this.#maxBytes && this.#entries.length > 0) this.#evictOne();
    this.#entries.push(entry);
  }

  /** The victim is arbitrary. If it were the oldest, keys that take turns would each be evicted before their turn. */
  #evictOne(): void {
    this.#evictions += 1;
    const index = (fnv1a(`${this.#evictions} `, 0) >>> 0) % this.#entries.length;
    const { cache, key, bytes } = this.#entries[index]!;
    this.#entries[index] = this.#entries.at(-1)!;
    this.#entries.pop();

    this.#bytes -= bytes;
    cache.deref()?.delete(key);
  }
}

export class BudgetedCache<Value> {
  readonly #budget: CacheBudget;
  readonly #values = new Map<string, Value>();
  #reference: Entry["cache"] | undefined;

  constructor(budget: CacheBudget) {
    this.#budget = budget;
  }

  get(key: string): Value | undefined {
    return this.#values.get(key);
  }

  /** Adds a key that the cache lacks. Any later entry of the same budget may evict it. */
  add(key: string, value: Value, bytes: number): void {
    // The first entry is free, so that a cache that serves one request leaves nothing behind in the budget.
    if (this.#values.size > 0) {
      this.#reference ??= referWeakly(this.#values);
      this.#budget.add({ cache: this.#reference, key, bytes });
    }
    this.#values.set(key, value);
  }
}

/** The budget must not keep an unused cache alive. A Worker with an old compatibility date lacks WeakRef. */
export function referWeakly(cache: Cache): Entry["cache"] {
  return typeof WeakRef === "undefined" ? { deref: () => cache } : new WeakRef(cache);
}
