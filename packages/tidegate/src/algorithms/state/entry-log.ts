// The entries of one key's sliding log, oldest first, in a ring buffer that grows as needed.

const FIRST_ENTRIES = 4;

/** A queue of entries, each with a time in microseconds and a number of units. */
export class EntryLog {
  size = 0;
  /** Sum of the changes of the wall clock since the log was created. Marks leave it out, so that they stay valid. */
  movedUs = 0;
  /** Two numbers per entry. Its capacity in entries is a power of two. */
  #ring = new Float64Array(2 * FIRST_ENTRIES);
  #first = 0;

  /** Size in memory, in bytes, as measured. */
  get bytes(): number {
    return 336 + this.#ring.byteLength;
  }

  /** Returns the time of an entry; 0 is the oldest. */
  timeAt(index: number): number {
    return this.#ring[this.#slot(index)]!;
  }

  /** Returns the units of an entry; 0 is the oldest. */
  unitsAt(index: number): number {
    return this.#ring[this.#slot(index) + 1]!;
  }

  setUnits(index: number, units: number): void {
    this.#ring[this.#slot(index) + 1] = units;
  }

  setTime(index: number, time: number): void {
    this.#ring[this.#slot(index)] = time;
  }

  push(time: number, units: number): void {
    if (2 * this.size === this.#ring.length) this.#grow();
    this.size += 1;
    const slot = this.#slot(this.size - 1);
    this.#ring[slot] = time;
    this.#ring[slot + 1] = units;
  }

  followClock(us: number): void {
    this.movedUs += us;
    for (let index = 0; index < this.size; index += 1) this.setTime(index, this.timeAt(index) + us);
  }

  dropOldest(): void {
    this.#first += 1;
    if (2 * this.#first === this.#ring.length) this.#first = 0;
    this.size -= 1;
  }

  /** Removes one entry. Later entries move up. */
  drop(index: number): void {
    for (let at = index; at < this.size - 1; at += 1) {
      this.setTime(at, this.timeAt(at + 1));
      this.setUnits(at, this.unitsAt(at + 1));
    }
    this.size -= 1;
  }

  clear(): void {
    this.size = 0;
    this.#first = 0;
    this.#ring = new Float64Array(2 * FIRST_ENTRIES);
  }

  /** Returns a log that shares the entries. dropOldest() and clear() on it leave this one as it is. */
  view(): EntryLog {
    const view = new EntryLog();
    view.size = this.size;
    view.movedUs = this.movedUs;
    view.#ring = this.#ring;
    view.#first = this.#first;
    return view;
  }

  copy(): EntryLog {
    const copy = this.view();
    copy.#ring = this.#ring.slice();
    return copy;
  }

  #slot(index: number): number {
    return (2 * (this.#first + index)) & (this.#ring.length - 1);
  }

  #grow(): void {
    const ring = new Float64Array(2 * this.#ring.length);
    for (let index = 0; index < this.size; index += 1) {
      ring[2 * index] = this.timeAt(index);
      ring[2 * index + 1] = this.unitsAt(index);
    }
    this.#ring = ring;
    this.#first = 0;
  }
}
