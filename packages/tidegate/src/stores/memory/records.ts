// Bounded storage in memory for data with an expiry, such as the answers under request ids. If it is full, the oldest
// records are dropped first. A repeated request is then charged again, never less.

import { ownCopy } from "../../policy/counted-key.ts";

/** A record that expires at `expiresAt`, in microseconds. */
export interface Remembered {
  expiresAt: number;
  /** Its size in memory, in bytes. */
  readonly bytes: number;
}

/** Oldest records checked for expiry with each new one. */
const SWEEP = 2;

/** A record in a linked list, in order of insertion. */
interface Link<Value> {
  readonly name: string;
  readonly value: Value;
  older: Link<Value> | undefined;
  newer: Link<Value> | undefined;
}

/** Records by name. */
export class Records<Value extends Remembered> {
  readonly #maxBytes: number;
  readonly #sweeps: boolean;
  readonly #links = new Map<string, Link<Value>>();
  #bytes = 0;
  /**
   * Ends of the linked list. An iterator of the map is no substitute: a new one would step over every entry dropped
   * since the map grew, and a kept one would keep all former tables of the map in memory.
   */
  #oldest: Link<Value> | undefined;
  #newest: Link<Value> | undefined;

  constructor(maxBytes: number, sweeps: boolean) {
    this.#maxBytes = maxBytes;
    this.#sweeps = sweeps;
  }

  get size(): number {
    return this.#links.size;
  }

  /** Finds a record that has not expired. */
  find(name: string, now: number): Value | undefined {
    const value = this.#links.get(name)?.value;
    return value !== undefined && now < value.expiresAt ? value : undefined;
  }

  *values(): Iterable<Value> {
    for (const { value } of this.#links.values()) yield value;
  }

  /** Keeps the time until each record expires after the date was changed by `us`. */
  followDate(us: number): void {
    for (const value of this.values()) value.expiresAt += us;
  }

  /** Stores a record. If it has expired, it only deletes the one before. */
  set(name: string, value: Value, now: number): void {
    const before = this.#links.get(name);
    if (before !== undefined) this.#drop(before);
    if (value.expiresAt <= now) return;
    this.#sweep(value.bytes, now);
    const link: Link<Value> = { name: ownCopy(name), value, older: this.#newest, newer: undefined };
    if (this.#newest === undefined) this.#oldest = link;
    else this.#newest.newer = link;
    this.#newest = link;
    this.#links.set(link.name, link);
    this.#bytes += value.bytes;
  }

  /** Drops the oldest records while there is no room for `bytes` more, and a few that have expired. */
  #sweep(bytes: number, now: number): void {
    for (let looked = 0; this.#oldest !== undefined; looked += 1) {
      const full = this.#bytes + bytes > this.#maxBytes;
      const isKept = !this.#sweeps || looked >= SWEEP || now < this.#oldest.value.expiresAt;
      if (!full && isKept) return;
      this.#drop(this.#oldest);
    }
  }

  #drop({ name, value, older, newer }: Link<Value>): void {
    this.#links.delete(name);
    this.#bytes -= value.bytes;
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
  }
}

/** Returns the name of a record. Different policies, keys and ids never share a name. */
export function recordName(policy: string, key: string, id: string): string {
  return `${policy}:${key.length}:${key}${id}`;
}
