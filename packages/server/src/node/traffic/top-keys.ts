// Finds the most frequent keys in constant memory. Source: Metwally et al., "Efficient computation of frequent
// and top-k elements in data streams" (Space-Saving), 2005. Each key competes within one small set, as in a processor's
// cache, so that a decision needs no look-up in a Map.

import type { KeyCount } from "../resources.ts";

const SETS = 64;
const WAYS = 8;

/** The denials of a key. The limit is chosen by the majority vote of Boyer and Moore; `lead` is its lead. */
export interface KeyDenials {
  readonly limitName: string;
  readonly lead: number;
  /** Of the last denial by that limit, in its unit. */
  readonly cost: number;
}

/** Keeps each key that has more than an eighth of the counts of its set: about 0.2 % of all counts. */
export class TopKeys {
  readonly #keys = new Array<string>(SETS * WAYS).fill("");
  readonly #hashes = new Uint32Array(SETS * WAYS);
  /** The count of each place, and the part of it that earlier keys have left. */
  readonly #counts = new Float64Array(SETS * WAYS);
  readonly #inherited = new Float64Array(SETS * WAYS);
  /** Calls of `add` for the key that has the place now. */
  readonly #requests = new Uint32Array(SETS * WAYS);
  /** By place; only `deny` writes them. */
  readonly #denials: { -readonly [Name in keyof KeyDenials]: KeyDenials[Name] }[] = [];

  /** Returns the place of the key. */
  add(key: string, hash: number, count: number): number {
    const counts = this.#counts;
    const first = (hash & (SETS - 1)) * WAYS;
    let least = first;
    for (let place = first; place < first + WAYS; place += 1) {
      if (this.#hashes[place] === hash && this.#keys[place] === key) {
        counts[place]! += count;
        this.#requests[place]! += 1;
        return place;
      }
      if (counts[place]! < counts[least]!) least = place;
    }
    this.#keys[least] = key;
    this.#hashes[least] = hash;
    this.#inherited[least] = counts[least]!;
    counts[least]! += count;
    this.#requests[least] = 1;
    return least;
  }

  /** Like add(), for several requests that count 1 each. */
  addRequests(key: string, hash: number, requests: number): number {
    const place = this.add(key, hash, requests);
    this.#requests[place]! += requests - 1;
    return place;
  }

  /** Like add(), for denied requests. */
  deny(key: string, hash: number, limitName: string, cost: number, requests: number): void {
    const place = this.addRequests(key, hash, requests);
    this.#denials[place] ??= { limitName, lead: 0, cost };
    const denials = this.#denials[place];
    if (this.#requests[place] === requests) denials.lead = 0;
    const lead = denials.lead + (denials.limitName === limitName ? requests : -requests);
    if (lead < 0) denials.limitName = limitName;
    denials.lead = Math.abs(lead);
    if (denials.limitName === limitName) denials.cost = cost;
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

  /** Returns the keys with the counts that are certainly theirs. */
  list(): KeyCount[] {
    const list: KeyCount[] = [];
    for (let place = 0; place < SETS * WAYS; place += 1) {
      const count = this.#counts[place]! - this.#inherited[place]!;
      if (count > 0)
        list.push({ key: this.#keys[place]!, count, limitName: this.#denials[place]?.limitName });
    }
    return list;
  }

  clear(): void {
    this.#keys.fill("");
    this.#counts.fill(0);
    this.#inherited.fill(0);
    this.#requests.fill(0);
  }
}

/** Adds up the counts of equal keys, and returns the highest. The counts vote for the limit, as in KeyDenials. */
export function highestCounts(counts: readonly KeyCount[], most: number): KeyCount[] {
  const sums = new Map<string, KeyCount & { lead: number }>();
  for (const { key, count, limitName } of counts) {
    const sum = sums.get(key) ?? { key, count: 0, limitName, lead: 0 };
    const lead = sum.lead + (limitName === sum.limitName ? count : -count);
    if (lead < 0) sum.limitName = limitName;
    sum.lead = Math.abs(lead);
    sum.count += count;
    sums.set(key, sum);
  }
  return [...sums.values()]
    .sort((a, b) => b.count - a.count || (a.key < b.key ? -1 : 1))
    .slice(0, most)
    .map(({ key, count, limitName }) => ({ key, count, ...(limitName && { limitName }) }));
}
