// Finds the most frequent keys in constant memory. Source: Metwally et al., "Efficient computation of frequent
// and top-k elements in data streams" (Space-Saving), 2005. Each key competes within one small set, as in a processor's
// cache, so that a decision needs no lookup in a Map.
//
// A new key evicts the key with the lowest count in its set, and inherits that count, so that it can stay a while.
// The slots are parallel arrays, so that add() allocates nothing.

import { type KeyDenials, vote } from "./tally.ts";

/** Keeps each key that has more than 1 / `ways` of the counts of its set: by default about 0.2 % of all counts. */
export class TopKeys {
  readonly #sets: number;
  readonly #ways: number;
  readonly #keys: string[];
  readonly #hashes: Uint32Array;
  /** The count of each slot, and the part of it that was inherited from evicted keys. */
  readonly #counts: Float64Array;
  readonly #inherited: Float64Array;
  /** The requests of the key that has the slot now. */
  readonly #requests: Uint32Array;
  /** By slot; only `deny` writes them. */
  readonly #denials: KeyDenials[];

  /** `sets` is a power of two, and `ways` is the number of slots in each set. */
  constructor({ sets, ways } = { sets: 64, ways: 8 }) {
    const slots = sets * ways;
    this.#sets = sets;
    this.#ways = ways;
    this.#keys = new Array<string>(slots).fill("");
    this.#hashes = new Uint32Array(slots);
    this.#counts = new Float64Array(slots);
    this.#inherited = new Float64Array(slots);
    this.#requests = new Uint32Array(slots);
    this.#denials = new Array(slots);
  }

  /** Adds `count` to a key, for example its units, and returns its slot. */
  add(key: string, hash: number, count: number, requests = 1): number {
    const counts = this.#counts;
    const first = this.#firstSlot(hash);
    let lowest = first;
    for (let slot = first; slot < first + this.#ways; slot += 1) {
      if (this.#hashes[slot] === hash && this.#keys[slot] === key) {
        counts[slot]! += count;
        this.#requests[slot]! += requests;
        return slot;
      }
      if (counts[slot]! < counts[lowest]!) lowest = slot;
    }

    this.#keys[lowest] = key;
    this.#hashes[lowest] = hash;
    this.#inherited[lowest] = counts[lowest]!;
    counts[lowest]! += count;
    this.#requests[lowest] = requests;
    return lowest;
  }

  /** Like add(), for denied requests. */
  deny(key: string, hash: number, limitName: string, cost: number, requests: number): void {
    const slot = this.add(key, hash, requests, requests);
    const denials = { limitName, lead: requests, cost };
    // If the key has just taken the slot, the stored denials are those of the evicted key.
    const isNew = this.#requests[slot] === requests;
    this.#denials[slot] = isNew ? denials : vote(this.#denials[slot]!, denials);
  }

  /** Returns a key's counts without the inherited part, so they are a lower bound. */
  find(
    key: string,
    hash: number,
  ): { count: number; requests: number; denials?: KeyDenials | undefined } {
    const first = this.#firstSlot(hash);
    for (let slot = first; slot < first + this.#ways; slot += 1) {
      if (this.#keys[slot] !== key) continue;
      const count = this.#certainCount(slot);
      return { count, requests: this.#requests[slot]!, denials: this.#denials[slot] };
    }
    return { count: 0, requests: 0 };
  }

  /** Returns the keys with the highest counts, not including inherited ones. */
  highest(max: number): string[] {
    return [...this.#keys.keys()]
      .filter((slot) => this.#certainCount(slot) > 0)
      .sort((a, b) => this.#certainCount(b) - this.#certainCount(a))
      .slice(0, max)
      .map((slot) => this.#keys[slot]!);
  }

  clear(): void {
    this.#keys.fill("");
    this.#counts.fill(0);
    this.#inherited.fill(0);
    this.#requests.fill(0);
  }

  #firstSlot(hash: number): number {
    const set = hash & (this.#sets - 1);
    return set * this.#ways;
  }

  #certainCount(slot: number): number {
    return this.#counts[slot]! - this.#inherited[slot]!;
  }
}
