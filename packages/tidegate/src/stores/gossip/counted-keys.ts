// The keys that a node counts, by policy, up to a largest number.

import { ownCopy } from "../../policy/counted-key.ts";
import { CountedKey } from "./register.ts";

/** Largest number of keys over all policies. */
const MAX_KEYS = 1_000_000;

export class CountedKeys {
  readonly #byPolicy = new Map<string, Map<string, CountedKey>>();
  readonly #max: number;
  #sweep: Iterator<CountedKey> | undefined;
  size = 0;

  constructor(max = MAX_KEYS) {
    this.#max = max;
  }

  /** Whether there is no room for another key. */
  get isFull(): boolean {
    return this.size >= this.#max;
  }

  find(policy: string, key: string): CountedKey | undefined {
    return this.#byPolicy.get(policy)?.get(key);
  }

  /** Finds a key or adds it; undefined if there is no room. */
  findOrAdd(policy: string, key: string): CountedKey | undefined {
    const found = this.find(policy, key);
    if (found !== undefined || this.isFull) return found;
    const keys = this.#byPolicy.get(policy) ?? new Map<string, CountedKey>();
    const added = new CountedKey(policy, ownCopy(key));
    this.#byPolicy.set(policy, keys.set(added.name, added));
    this.size += 1;
    return added;
  }

  remove(key: CountedKey): void {
    const keys = this.#byPolicy.get(key.policyName);
    if (keys?.delete(key.name) !== true) return;
    this.size -= 1;
    if (keys.size === 0) this.#byPolicy.delete(key.policyName);
  }

  /** Returns the next `count` keys, or fewer at the end. The call after that starts again. */
  *sweep(count: number): Iterable<CountedKey> {
    for (let step = 0; step < count; step += 1) {
      this.#sweep ??= this.all();
      const next = this.#sweep.next();
      if (next.done === true) {
        this.#sweep = undefined;
        return;
      }
      yield next.value;
    }
  }

  *all(): Generator<CountedKey> {
    for (const keys of this.#byPolicy.values()) yield* keys.values();
  }
}
