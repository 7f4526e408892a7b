// Bounded storage in memory for data with an expiry, such as the answers under request ids. If it is full, the oldest
// records are dropped first. A repeated request is then charged again, never less.

import { type Linked, LinkedList } from "../../algorithms/state/linked-list.ts";
import { LargeMap } from "../../platform/large-map.ts";

/** A record that expires at `expiresAt`, in microseconds. */
export interface Remembered<Value> extends Linked<Value> {
  /** From recordName(). */
  readonly name: string;
  expiresAt: number;
  /** Its size in memory, in bytes. It must not change while the record is stored. */
  readonly bytes: number;
}

/** Oldest records checked for expiry with each new one. */
const SWEEP = 2;

/** Records by name. */
export class Records<Value extends Remembered<Value>> {
  readonly #maxBytes: number;
  readonly #sweeps: boolean;
  readonly #values = new LargeMap<Value>();
  #bytes = 0;
  /**
   * The oldest comes first. An iterator of the map is no substitute: a new one would step over every entry dropped
   * since the map grew, and a kept one would keep all former tables of the map in memory.
   */
  readonly #list = new LinkedList<Value>();

  constructor(maxBytes: number, sweeps: boolean) {
    this.#maxBytes = maxBytes;
    this.#sweeps = sweeps;
  }

  get size(): number {
    return this.#values.size;
  }

  /** Finds a record that has not expired. */
  find(name: string, now: number): Value | undefined {
    const value = this.#values.get(name);
    return value !== undefined && now < value.expiresAt ? value : undefined;
  }

  values(): Iterable<Value> {
    return this.#values.values();
  }

  /** Keeps the time until each record expires after the wall clock was changed by `us`. */
  followClock(us: number): void {
    for (const value of this.values()) value.expiresAt += us;
  }

  /** Stores a record as the newest. If it has expired, it only deletes the one before. */
  set(value: Value, now: number): void {
    const before = this.#values.get(value.name);
    if (before !== undefined) this.#unlink(before);
    if (value.expiresAt <= now) {
      this.#values.delete(value.name);
      return;
    }
    const { bytes } = value;
    this.#sweep(bytes, now);
    this.#list.insertAfter(this.#list.last, value);
    if (before !== value) this.#values.set(value.name, value);
    this.#bytes += bytes;
  }

  delete(name: string): void {
    const value = this.#values.get(name);
    if (value !== undefined) this.#unlink(value);
    this.#values.delete(name);
  }

  /** Drops the oldest records while there is no room for `bytes` more, and a few that have expired. */
  #sweep(bytes: number, now: number): void {
    for (let visited = 0; this.#list.first !== undefined; visited += 1) {
      const full = this.#bytes + bytes > this.#maxBytes;
      const isKept = !this.#sweeps || visited >= SWEEP || now < this.#list.first.expiresAt;
      if (!full && isKept) return;
      this.#values.delete(this.#list.first.name);
      this.#unlink(this.#list.first);
    }
  }

  #unlink(value: Value): void {
    this.#bytes -= value.bytes;
    this.#list.remove(value);
  }
}

/** Returns the name of a record. Different policies, keys and ids never share a name. */
export function recordName(policy: string, key: string, id: string): string {
  // join() returns a string of its own. A template would refer to its parts, and keep the strings around them in
  // memory.
  return [policy, key.length, key + id].join(":");
}
