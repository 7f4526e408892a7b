// Finds the most frequent keys in constant memory. Source: Metwally et al., "Efficient computation of frequent
// and top-k elements in data streams" (Space-Saving), 2005. Each key competes within one small set, as in a processor's
// cache, so that a decision needs no look-up in a Map.

import { type KeyDenials, vote } from "./tally.ts";

const SETS = 64;
const WAYS = 8;

/** Keeps each key that has more than an eighth of the counts of its set: about 0.2 % of all counts. */
export class TopKeys {
  readonly #keys = new Array<string>(SETS * WAYS).fill("");
  readonly #hashes = new Uint32Array(SETS * WAYS);
  /** The count of each place, and the part of it that earlier keys have left. */
  readonly #counts = new Float64Array(SETS * WAYS);
  readonly #inherited = new Float64Array(SETS * WAYS);
  /** The requests of the key that has the place now. */
  readonly #requests = new Uint32Array(SETS * WAYS);
  /** By place; only `deny` writes them. */
  readonly #denials: KeyDenials[] = [];

  /** Returns the place of the key. */
  add(key: string, hash: number, count: number, requests = 1): number {
    const counts = this.#counts;
    const first = (hash & (SETS - 1)) * WAYS;
    let least = first;
    for (let place = first; place < first + WAYS; place += 1) {
      if (this.#hashes[place] === hash && this.#keys[place] === key) {
        counts[place]! += count;
        this.#requests[place]! += requests;
        return place;
      }
      if (counts[place]! < counts[least]!) least = place;
    }
    this.#keys[least] = key;
    this.#hashes[least] = hash;
    this.#inherited[least] = counts[least]!;
    counts[least]! += count;
    this.#requests[least] = requests;
    return least;
  }

  /** Like add(), for denied requests. */
  deny(key: string, hash: number, limitName: string, cost: number, requests: number): void {
    const place = this.add(key, hash, requests, requests);
    const denials = { limitName, lead: requests, cost };
    const isNew = this.#requests[place] === requests;
    this.#denials[place] = isNew ? denials : vote(this.#denials[place]!, denials);
  }

  /** Returns the counts that are certainly those of a key. */
  find(
    key: string,
    hash: number,
  ): { count: number; requests: number; denials?: KeyDenials | undefined } {
    const first = (hash & (SETS - 1)) * WAYS;
    for (let place = first; place < first + WAYS; place += 1) {
      if (this.#keys[place] !== key) continue;
      const count = this.#counts[place]! - this.#inherited[place]!;
      return { count, requests: this.#requests[place]!, denials: this.#denials[place] };
    }
    return { count: 0, requests: 0 };
  }

  /** Returns the keys with the highest counts that are certainly theirs. */
  highest(most: number): string[] {
    const countAt = (place: number) => this.#counts[place]! - this.#inherited[place]!;
    return [...this.#keys.keys()]
      .filter((place) => countAt(place) > 0)
      .sort((a, b) => countAt(b) - countAt(a) || (this.#keys[a]! < this.#keys[b]! ? -1 : 1))
      .slice(0, most)
      .map((place) => this.#keys[place]!);
  }

  clear(): void {
    this.#keys.fill("");
    this.#counts.fill(0);
    this.#inherited.fill(0);
    this.#requests.fill(0);
  }
}
