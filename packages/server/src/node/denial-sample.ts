// A bounded sample of one second's denials. Once it is full, a new key replaces a repeated denial of another key. So a
// few keys that are denied all the time cannot hide the others.

import type { DeniedRequest } from "./denial-ids.ts";

/** Denials that an Envoy has decided by its quota. It reports only their number. */
type QuotaDenials = Pick<DeniedRequest, "at" | "policy" | "key"> & { readonly count: number };

export interface SampleEntry {
  denial: DeniedRequest | QuotaDenials;
  /** The id that the client has received, if any. */
  id?: string;
}

export class DenialSample {
  readonly #capacity: number;
  /** In the order of time. */
  readonly #entries = new Set<SampleEntry>();
  readonly #byKey = new Map<string, SampleEntry[]>();
  /** The key of each entry that repeats a key, oldest first. After A, B, A, A and B, it has A, A and B. */
  readonly #repeatedKeys: string[] = [];
  #skipped = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get entries(): SampleEntry[] {
    return [...this.#entries];
  }

  /** The number of denials that the entries lack. */
  get skipped(): number {
    return this.#skipped;
  }

  /** The number of all denials, sampled or skipped. */
  get total(): number {
    return this.entries.reduce((sum, entry) => sum + countOf(entry), this.#skipped);
  }

  skip(count: number): void {
    this.#skipped += count;
  }

  /**
   * Call this first for each denial: then add() if it returns true, or else skip(). It evicts an entry if that is
   * needed. It is a step of its own, so that a flood of denials builds no entries only to skip them.
   */
  makeRoom(policy: string, key: string): boolean {
    if (this.#entries.size < this.#capacity) return true;
    if (this.#byKey.has(nameOf(policy, key))) return false;

    const repeatedKey = this.#repeatedKeys.pop();
    if (repeatedKey === undefined) return false;

    // A repeated key has at least two entries, so it keeps one.
    const evicted = this.#byKey.get(repeatedKey)!.pop()!;

    this.#entries.delete(evicted);
    this.skip(countOf(evicted));
    return true;
  }

  /** @param key as in makeRoom(). The denial may have a shortened form of it. */
  add(policy: string, key: string, denial: SampleEntry["denial"]): void {
    const entry = { denial };
    this.#entries.add(entry);

    const name = nameOf(policy, key);
    const ofKey = this.#byKey.get(name);
    if (ofKey === undefined) {
      this.#byKey.set(name, [entry]);
    } else {
      ofKey.push(entry);
      this.#repeatedKeys.push(name);
    }
  }

  /**
   * A frontend makes the id of a denial only after the denial was sampled. This adds it to the key's latest entry that
   * has none. It replaces that entry's denial too, so that the log shows the numbers that the id stands for.
   */
  setId(denial: DeniedRequest, id: string): void {
    const ofKey = this.#byKey.get(nameOf(denial.policy, denial.key));
    const entry = ofKey?.findLast((other) => other.id === undefined && !("count" in other.denial));
    if (entry === undefined) return;

    entry.denial = denial;
    entry.id = id;
  }
}

function nameOf(policy: string, key: string): string {
  return `${policy} ${key}`;
}

function countOf({ denial }: SampleEntry): number {
  return "count" in denial ? denial.count : 1;
}
