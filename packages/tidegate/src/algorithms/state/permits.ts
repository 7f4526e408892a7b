// The permits of one key, by id and in a list sorted by expiry. So the first and the last expiry are found at once,
// however many permits are held.

import { type Linked, LinkedList } from "./linked-list.ts";

export interface PermitHeld {
  readonly units: number;
  readonly expiresAt: number;
}

export interface LinkedPermit extends PermitHeld, Linked<LinkedPermit> {
  readonly id: string;
  expiresAt: number;
}

export class Permits {
  /** Only this class changes these two. */
  readonly held = new Map<string, LinkedPermit>();
  readonly list = new LinkedList<LinkedPermit>();
  /**
   * The permit inserted last, or its neighbour if that is gone. The next one usually belongs beside it: at the end of
   * the list or, after ttls have become shorter, before all permits with longer ones.
   */
  #recent: LinkedPermit | undefined;

  find(id: string): PermitHeld | undefined {
    return this.held.get(id);
  }

  /** Adds a permit, which must not be held yet. */
  add(id: string, units: number, expiresAt: number): void {
    const held = { id, units, expiresAt, before: undefined, after: undefined };
    this.held.set(id, held);
    this.#link(held);
  }

  /** Removes a permit and returns its units; 0 if it is not held. */
  remove(id: string): number {
    const held = this.held.get(id);
    if (held === undefined) return 0;
    this.held.delete(id);
    this.#unlink(held);
    return held.units;
  }

  /** Changes the expiry of a permit. Returns false if it is not held. */
  extend(id: string, expiresAt: number): boolean {
    const held = this.held.get(id);
    if (held === undefined) return false;
    this.#unlink(held);
    held.expiresAt = expiresAt;
    this.#link(held);
    return true;
  }

  /** Removes all expired permits and returns their units. */
  expire(now: number): number {
    let units = 0;
    while (this.list.first !== undefined && this.list.first.expiresAt <= now)
      units += this.remove(this.list.first.id);
    return units;
  }

  /** Shortens all permits that would expire after `latest`. */
  endBy(latest: number): void {
    for (
      let held = this.list.last;
      held !== undefined && held.expiresAt > latest;
      held = held.before
    ) {
      held.expiresAt = latest;
    }
  }

  /** Moves every expiry by `us`. */
  followClock(us: number): void {
    for (const held of this.held.values()) held.expiresAt += us;
  }

  copy(): Permits {
    const copy = new Permits();
    for (let held = this.list.first; held !== undefined; held = held.after) {
      copy.add(held.id, held.units, held.expiresAt);
    }
    return copy;
  }

  /** Size in memory, in bytes, as measured. */
  get bytes(): number {
    return 340 + 160 * this.held.size;
  }

  /** Returns the first expiry; 0 if there are no permits. */
  earliest(): number {
    return this.list.first?.expiresAt ?? 0;
  }

  /** Returns the last expiry; 0 if there are no permits. */
  latest(): number {
    return this.list.last?.expiresAt ?? 0;
  }

  /** Returns the time at which `missing` units will have expired. At least as many must be held. */
  endOf(missing: number): number {
    let left = missing;
    for (let held = this.list.first; held !== undefined; held = held.after) {
      left -= held.units;
      if (left <= 0) return held.expiresAt;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Inserts a permit into the list, behind those that expire no later. */
  #link(held: LinkedPermit): void {
    let before = this.#recent;
    while (before !== undefined && before.expiresAt > held.expiresAt) before = before.before;
    let after = before === undefined ? this.list.first : before.after;
    while (after !== undefined && after.expiresAt <= held.expiresAt) {
      before = after;
      after = after.after;
    }
    this.list.insertAfter(before, held);
    this.#recent = held;
  }

  #unlink(held: LinkedPermit): void {
    if (this.#recent === held) this.#recent = held.before ?? held.after;
    this.list.remove(held);
  }
}
