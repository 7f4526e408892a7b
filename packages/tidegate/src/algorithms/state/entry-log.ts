// The entries of one key's sliding log: a queue of pairs of a time and a number of units, the oldest first. They are
// kept in a ring buffer that doubles when it is full, so that adding and expiring entries allocates nothing otherwise.

/** The capacity of a new log, in entries. It must be a power of two, because #offsetOf() wraps with a bit mask. */
const FIRST_CAPACITY = 4;

// The numbers of one entry in the ring.
const TIME = 0;
const UNITS = 1;
const ENTRY_WIDTH = 2;

/** The size of a log without the contents of its ring, as measured. */
const OVERHEAD_BYTES = 336;

/** An `index` counts from the oldest entry, which is 0. Times are in microseconds. */
export class EntryLog {
  /** The number of entries. */
  size = 0;
  /**
   * The sum of all steps of the wall clock by which the entries were moved. A receipt stores the time of its entry
   * without this sum, so that it still finds the entry after a step.
   */
  movedUs = 0;
  #ring = new Float64Array(ENTRY_WIDTH * FIRST_CAPACITY);
  /** The position of the oldest entry in the ring, in entries. */
  #first = 0;

  /** Size in memory, in bytes. */
  get bytes(): number {
    return OVERHEAD_BYTES + this.#ring.byteLength;
  }

  timeAt(index: number): number {
    return this.#ring[this.#offsetOf(index) + TIME]!;
  }

  unitsAt(index: number): number {
    return this.#ring[this.#offsetOf(index) + UNITS]!;
  }

  setTime(index: number, time: number): void {
    this.#ring[this.#offsetOf(index) + TIME] = time;
  }

  setUnits(index: number, units: number): void {
    this.#ring[this.#offsetOf(index) + UNITS] = units;
  }

  /** Adds the newest entry. */
  push(time: number, units: number): void {
    const isFull = ENTRY_WIDTH * this.size === this.#ring.length;
    if (isFull) this.#grow();

    const offset = this.#offsetOf(this.size);
    this.#ring[offset + TIME] = time;
    this.#ring[offset + UNITS] = units;
    this.size += 1;
  }

  dropOldest(): void {
    this.#first += 1;
    if (ENTRY_WIDTH * this.#first === this.#ring.length) this.#first = 0;
    this.size -= 1;
  }

  /** Removes one entry. Later entries move up. */
  drop(index: number): void {
    for (let to = index; to < this.size - 1; to += 1) {
      this.setTime(to, this.timeAt(to + 1));
      this.setUnits(to, this.unitsAt(to + 1));
    }
    this.size -= 1;
  }

  /** Removes all entries. It starts a new ring, because a view may share the old one. */
  clear(): void {
    this.size = 0;
    this.#first = 0;
    this.#ring = new Float64Array(ENTRY_WIDTH * FIRST_CAPACITY);
  }

  /** Moves all entries along with a step of the wall clock by `us`. */
  followClock(us: number): void {
    this.movedUs += us;
    for (let index = 0; index < this.size; index += 1) {
      this.setTime(index, this.timeAt(index) + us);
    }
  }

  /**
   * Returns a cheap copy for a dry run, which shares the ring. dropOldest() and clear() on it leave this log as it is,
   * but other changes do not.
   */
  view(): EntryLog {
    const view = new EntryLog();
    view.size = this.size;
    view.movedUs = this.movedUs;
    view.#ring = this.#ring;
    view.#first = this.#first;
    return view;
  }

  /** Returns an independent copy. */
  copy(): EntryLog {
    const copy = this.view();
    copy.#ring = this.#ring.slice();
    return copy;
  }

  #offsetOf(index: number): number {
    return (ENTRY_WIDTH * (this.#first + index)) & (this.#ring.length - 1);
  }

  #grow(): void {
    const ring = new Float64Array(2 * this.#ring.length);
    for (let index = 0; index < this.size; index += 1) {
      ring[ENTRY_WIDTH * index + TIME] = this.timeAt(index);
      ring[ENTRY_WIDTH * index + UNITS] = this.unitsAt(index);
    }
    this.#ring = ring;
    this.#first = 0;
  }
}
