// The spans of one key's sliding window, the oldest first, if it needs more than its three numbers (key-spans.ts).

import type { WindowSpan } from "./window-span.ts";

/** The numbers of one span in a log: first, last, units and steps. */
const SPAN_WIDTH = 4;

/** The size of a log without its spans, as measured. */
const OVERHEAD_BYTES = 180;

export class SpanLog {
  /** The array is replaced when its length changes, so it has no spare room, and a view can share it. */
  numbers: number[] = [];
  /** The units of all spans. */
  units = 0;
  /** The sum of all steps of the wall clock by which the spans were moved; see EntryLog. */
  movedUs = 0;

  get size(): number {
    return this.numbers.length / SPAN_WIDTH;
  }

  /** Size in memory, in bytes. */
  get bytes(): number {
    return OVERHEAD_BYTES + 8 * this.numbers.length;
  }

  at(index: number): WindowSpan {
    const { numbers } = this;
    const at = SPAN_WIDTH * index;
    return {
      first: numbers[at]!,
      last: numbers[at + 1]!,
      units: numbers[at + 2]!,
      steps: numbers[at + 3]!,
    };
  }

  lastAt(index: number): number {
    return this.numbers[SPAN_WIDTH * index + 1]!;
  }

  set(index: number, { first, last, units, steps }: WindowSpan): void {
    const { numbers } = this;
    const at = SPAN_WIDTH * index;
    this.units += units - numbers[at + 2]!;
    numbers[at] = first;
    numbers[at + 1] = last;
    numbers[at + 2] = units;
    numbers[at + 3] = steps;
  }

  insert(index: number, { first, last, units, steps }: WindowSpan): void {
    this.units += units;
    this.numbers = this.numbers.toSpliced(SPAN_WIDTH * index, 0, first, last, units, steps);
  }

  remove(index: number): void {
    this.units -= this.at(index).units;
    this.numbers = this.numbers.toSpliced(SPAN_WIDTH * index, SPAN_WIDTH);
  }

  /** Returns a cheap copy for a dry run. remove() on it leaves this log as it is, but set() does not. */
  view(): SpanLog {
    return Object.assign(new SpanLog(), this);
  }

  /** Returns an independent copy. */
  copy(): SpanLog {
    return Object.assign(this.view(), { numbers: this.numbers.slice() });
  }
}
