// Finds the most frequent keys in constant memory. Source: Metwally et al., "Efficient computation of frequent
// and top-k elements in data streams" (Space-Saving), 2005. Each key competes within one small set, as in a processor's
// cache, so that a decision needs no lookup in a Map.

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

  /** Returns the slot of the key. */
  add(key: string, hash: number, count: number, requests = 1): number {
    const counts = this.#counts;
    const first = (hash & (this.#sets - 1)) * this.#ways;
    let min = first;
    for (let slot = first; slot < first + this.#ways; slot += 1) {
      if (this.#hashes[slot] === hash && this.#keys[slot] === key) {
        counts[slot]! += count;
        this.#requests[slot]! += requests;
        return slot;
      }
      if (counts[slot]! < counts[min]!) min = slot;
    }
    this.#keys[min] = key;
    this.#hashes[min] = hash;
    this.#inherited[min] = counts[min]!;
    counts[min]! += count;
    this.#requests[min] = requests;
    return min;
  }

  /** Like add(), for denied requests. */
  deny(key: string, hash: number, limitName: string, cost: number, requests: number): void {
    const slot = this.add(key, hash, requests, requests);
    const denials = { limitName, lead: requests, cost };
    const isNew = this.#requests[slot] === requests;
    this.#denials[slot] = isNew ? denials : vote(this.#denials[slot]!, denials);
  }

  /** Returns a key's counts without the inherited part, so they are a lower bound. */
  find(
    key: string,
    hash: number,
  ): { count: number; requests: number; denials?: KeyDenials | undefined } {
    const first = (hash & (this.#sets - 1)) * this.#ways;
    for (let slot = first; slot < first + this.#ways; slot += 1) {
      if (this.#keys[slot] !== key) continue;
      const count = this.#counts[slot]! - this.#inherited[slot]!;
      return { count, requests: this.#requests[slot]!, denials: this.#denials[slot] };
    }
    return { count: 0, requests: 0 };
  }

  /** Returns the keys with the highest counts, not including inherited ones. */
  highest(max: number): string[] {
    const countAt = (slot: number) => this.#counts[slot]! - this.#inherited[slot]!;
    const slots: number[] = [];
    for (let slot = 0; slot < this.#keys.length; slot += 1) if (countAt(slot) > 0) slots.push(slot);
    return slots
      .sort((a, b) => countAt(b) - countAt(a))
      .slice(0, max)
      .map((slot) => this.#keys[slot]!);
  }

  clear(): void {
    this.#keys.fill("");
    this.#counts.fill(0);
    this.#inherited.fill(0);
    this.#requests.fill(0);
  }
}
