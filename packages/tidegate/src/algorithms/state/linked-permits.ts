// A key's permits in memory. They are kept in a map by id, and in a list sorted by expiry. So a permit, the first
// expiry and the last are each found at once, however many permits are held.

import { type Linked, LinkedList } from "./linked-list.ts";
import type { PermitHeld, Permits } from "./permits.ts";

export interface LinkedPermit extends PermitHeld, Linked<LinkedPermit> {
  readonly id: string;
  expiresAt: number;
}

/** Sizes in memory, as measured. */
const EMPTY_BYTES = 340;
const PERMIT_BYTES = 160;

export class LinkedPermits implements Permits {
  /** The permits by id, and by expiry. Only this class changes them. */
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

  add(id: string, units: number, expiresAt: number): void {
    const permit = { id, units, expiresAt, before: undefined, after: undefined };
    this.held.set(id, permit);
    this.#link(permit);
  }

  remove(id: string): number {
    const permit = this.held.get(id);
    if (permit === undefined) return 0;

    this.held.delete(id);
    this.#unlink(permit);
    return permit.units;
  }

  extend(id: string, expiresAt: number): boolean {
    const permit = this.held.get(id);
    if (permit === undefined) return false;

    this.#unlink(permit);
    permit.expiresAt = expiresAt;
    this.#link(permit);
    return true;
  }

  expire(now: number): number {
    let units = 0;
    while (this.list.first !== undefined && this.list.first.expiresAt <= now) {
      units += this.remove(this.list.first.id);
    }
    return units;
  }

  endBy(latest: number): void {
    let permit = this.list.last;
    while (permit !== undefined && permit.expiresAt > latest) {
      permit.expiresAt = latest;
      permit = permit.before;
    }
  }

  followClock(us: number): void {
    for (const permit of this.held.values()) permit.expiresAt += us;
  }

  earliest(): number {
    return this.list.first?.expiresAt ?? 0;
  }

  latest(): number {
    return this.list.last?.expiresAt ?? 0;
  }

  endOf(units: number): number {
    let left = units;
    for (let permit = this.list.first; permit !== undefined; permit = permit.after) {
      left -= permit.units;
      if (left <= 0) return permit.expiresAt;
    }
    return Number.POSITIVE_INFINITY;
  }

  *inOrder(): Iterable<LinkedPermit> {
    for (let permit = this.list.first; permit !== undefined; permit = permit.after) yield permit;
  }

  copy(): LinkedPermits {
    const copy = new LinkedPermits();
    for (const { id, units, expiresAt } of this.inOrder()) copy.add(id, units, expiresAt);
    return copy;
  }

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
