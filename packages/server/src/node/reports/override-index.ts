// Keeps the overrides of a policy sorted, so that a page of them costs only its own size. An index is built for the
// first page that somebody asks for, and then follows each edit. It ends with its version of the policy.

import type { OverrideOptions } from "tidegate";
import type { LivePolicy } from "tidegate-control";
import { SortedSet, type Steps } from "tidegate-control/base";

interface Entry {
  readonly options: OverrideOptions;
  /** Infinity if it has no end. */
  readonly untilUs: number;
}

const indexes = new WeakMap<LivePolicy["overrides"], OverrideIndex>();

export function* indexOverrides({ overrides }: LivePolicy): Steps<OverrideIndex> {
  const index = indexes.get(overrides) ?? new OverrideIndex(overrides);
  indexes.set(overrides, index);
  yield* index.fill();
  return index;
}

export function compareKeys(a: OverrideOptions, b: OverrideOptions): number {
  if (a.key === b.key) return 0;
  return a.key < b.key ? -1 : 1;
}

class OverrideIndex {
  readonly #byKey = new SortedSet<Entry>((a, b) => compareKeys(a.options, b.options));
  /** Only those with an end. An override that has ended may stay in its table, but must not be counted. */
  readonly #byEnd = new SortedSet<Entry>(
    (a, b) => a.untilUs - b.untilUs || compareKeys(a.options, b.options),
  );
  /** The entries that fill() has not reached. Like any iterator of a Map, it sees the edits that are made meanwhile. */
  readonly #unread: Iterator<Entry>;

  constructor(overrides: LivePolicy["overrides"]) {
    this.#unread = overrides.entries();
    overrides.onReplace = (old, next) => {
      if (old !== undefined) this.#delete(old);
      if (next !== undefined) this.#add(next);
    };
  }

  /** Several requests may run this at once. They then share the work. */
  *fill(): Steps {
    for (let next = this.#unread.next(); !next.done; next = this.#unread.next()) {
      this.#add(next.value);
      yield;
    }
  }

  /** Returns the number of overrides that have not ended. */
  countAt(nowMs: number): number {
    return this.#byKey.size - this.#byEnd.countBefore(({ untilUs }) => untilUs <= 1_000 * nowMs);
  }

  /** Returns the overrides after a key that have not ended. */
  *listAt(nowMs: number, after: string | undefined): Generator<OverrideOptions> {
    const entries = this.#byKey.from(({ options }) => after !== undefined && options.key <= after);
    for (const { options, untilUs } of entries) {
      if (untilUs > 1_000 * nowMs) yield options;
    }
  }

  #add(entry: Entry): void {
    this.#byKey.add(entry);
    if (Number.isFinite(entry.untilUs)) this.#byEnd.add(entry);
  }

  #delete(entry: Entry): void {
    this.#byKey.delete(entry);
    if (Number.isFinite(entry.untilUs)) this.#byEnd.delete(entry);
  }
}
