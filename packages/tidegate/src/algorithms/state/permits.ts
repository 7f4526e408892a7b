// The permits that one key holds under a concurrency limit. Each has an id, a number of units, and an expiry in
// microseconds. They are kept in a map by id, and in a list sorted by expiry. So a permit, the first expiry and the
// last are each found at once, however many permits are held.

import { type Linked, LinkedList } from "./linked-list.ts";

export interface PermitHeld {
  readonly units: number;
  readonly expiresAt: number;
}

export interface LinkedPermit extends PermitHeld, Linked<LinkedPermit> {
  readonly id: string;
  expiresAt: number;
}

/** Sizes in memory, as measured. */
const EMPTY_BYTES = 340;
const PERMIT_BYTES = 160;

export class Permits {
  /** The permits by id, and by expiry. Stores read these two to save the permits, but only this class changes them. */
  readonly held = new Map<string, LinkedPermit>();
  readonly list = new LinkedList<LinkedPermit>();
  /**
   * The permit inserted last, or its neighbour if that is gone. The next one usually belongs beside it: at the end of
   * the list or, after ttls have become shorter, before all permits with longer ones.
   */
  #insertionHint: LinkedPermit | undefined;

  find(id: string): PermitHeld | undefined {
    return this.held.get(id);
  }

  /** Adds a permit, which must not be held yet. */
  add(id: string, units: number, expiresAt: number): void {
    const permit = { id, units, expiresAt, before: undefined, after: undefined };
    this.held.set(id, permit);
    this.#link(permit);
  }

  /** Removes a permit and returns its units; 0 if it is not held. */
  remove(id: string): number {
    const permit = this.held.get(id);
    if (permit === undefined) return 0;

    this.held.delete(id);
    this.#unlink(permit);
    return permit.units;
  }

  /** Changes the expiry of a permit. Returns false if it is not held. */
  extend(id: string, expiresAt: number): boolean {
    const permit = this.held.get(id);
    if (permit === undefined) return false;

    this.#unlink(permit);
    permit.expiresAt = expiresAt;
    this.#link(permit);
    return true;
  }

  /** Removes all expired permits and returns their units. */
  expire(now: number): number {
    let units = 0;
    while (this.list.first !== undefined && this.list.first.expiresAt <= now) {
      units += this.remove(this.list.first.id);
    }
    return units;
  }

  /** Shortens all permits that would expire after `latest`. The list stays sorted. */
  endBy(latest: number): void {
    let permit = this.list.last;
    while (permit !== undefined && permit.expiresAt > latest) {
      permit.expiresAt = latest;
      permit = permit.before;
    }
  }

  /** Moves every expiry along with a step of the wall clock by `us`. */
  followClock(us: number): void {
    for (const permit of this.held.values()) permit.expiresAt += us;
  }

  /** Returns the first expiry; 0 if there are no permits. */
  earliest(): number {
    return this.list.first?.expiresAt ?? 0;
  }

  /** Returns the last expiry; 0 if there are no permits. */
  latest(): number {
    return this.list.last?.expiresAt ?? 0;
  }

  /** Returns the instant by which permits of `units` in total will have expired; Infinity if fewer are held. */
  endOf(units: number): number {
    let left = units;
    for (let permit = this.list.first; permit !== undefined; permit = permit.after) {
      left -= permit.units;
      if (left <= 0) return permit.expiresAt;
    }
    return Number.POSITIVE_INFINITY;
  }

  copy(): Permits {
    const copy = new Permits();
    for (let permit = this.list.first; permit !== undefined; permit = permit.after) {
      copy.add(permit.id, permit.units, permit.expiresAt);
    }
    return copy;
  }

  /** Size in memory, in bytes. */
  get bytes(): number {
    return EMPTY_BYTES + PERMIT_BYTES * this.held.size;
  }

  /** Inserts a permit into the list, behind all that expire no later. */
  #link(permit: LinkedPermit): void {
    // From the last insertion, walk back over the permits that expire later...
    let earlier = this.#insertionHint;
    while (earlier !== undefined && earlier.expiresAt > permit.expiresAt) {
      earlier = earlier.before;
    }

    // ...or forward over those that do not.
    let later = earlier === undefined ? this.list.first : earlier.after;
    while (later !== undefined && later.expiresAt <= permit.expiresAt) {
      earlier = later;
      later = later.after;
    }

    this.list.insertAfter(earlier, permit);
    this.#insertionHint = permit;
  }

  #unlink(permit: LinkedPermit): void {
    if (this.#insertionHint === permit) {
      this.#insertionHint = permit.before ?? permit.after;
    }
    this.list.remove(permit);
  }
}
