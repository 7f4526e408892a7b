// The keys that a node counts, by policy, up to a largest number.

import { ownCopy } from "../../policy/counted-key.ts";
import { CountedKey } from "./register.ts";

/** Largest number of keys over all policies. */
const MAX_KEYS = 1_000_000;

/** The keys of one policy. */
interface PolicyKeys {
  readonly byName: Map<string, CountedKey>;
  /** The key that was last found with each slot of the store: a cache. */
  readonly bySlot: (CountedKey | undefined)[];
}

/** The keys of one node. */
export class CountedKeys {
  readonly #byPolicy = new Map<string, PolicyKeys>();
  readonly #max: number;
  /** The policy of the last look-up, and its keys. */
  #lastName: string | undefined;
  #last: PolicyKeys | undefined;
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
    return this.#keysOf(policy)?.byName.get(key);
  }

  /** Like `find`, but faster if the key's slot in the store is given and has not changed. Slot 0 stands for none. */
  findBySlot(policy: string, key: string, slot: number): CountedKey | undefined {
    const keys = this.#keysOf(policy);
    const cached = keys?.bySlot[slot];
    if (cached !== undefined && cached.name === key && !cached.isRemoved) return cached;
    const found = keys?.byName.get(key);
    if (keys !== undefined && slot > 0) keys.bySlot[slot] = found;
    return found;
  }

  /** Finds a key or adds it; undefined if there is no room. */
  findOrAdd(policy: string, key: string): CountedKey | undefined {
    const found = this.find(policy, key);
    if (found !== undefined || this.isFull) return found;
    if (this.#last === undefined) {
      this.#last = { byName: new Map(), bySlot: [] };
      this.#byPolicy.set(policy, this.#last);
    }
    const added = new CountedKey(policy, ownCopy(key));
    this.#last.byName.set(added.name, added);
    this.size += 1;
    return added;
  }

  remove(key: CountedKey): void {
    const keys = this.#byPolicy.get(key.policyName);
    if (keys?.byName.delete(key.name) !== true) return;
    key.isRemoved = true;
    this.size -= 1;
    if (keys.byName.size > 0) return;
    this.#byPolicy.delete(key.policyName);
    this.#lastName = undefined;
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
    for (const keys of this.#byPolicy.values()) yield* keys.byName.values();
  }

  #keysOf(policy: string): PolicyKeys | undefined {
    if (policy !== this.#lastName) {
      this.#lastName = policy;
      this.#last = this.#byPolicy.get(policy);
    }
    return this.#last;
  }
}
