// An adapter for keyValueStore() on a Map, for tests that need no real database.

import type { Entry, KeyValueDatabase } from "tidegate/key-value";

export interface MapDatabase extends KeyValueDatabase {
  readonly entries: Map<string, Entry>;
  /** The calls so far, and the length of the longest value that was written. */
  readonly counts: { reads: number; writes: number; refusals: number; longestValue: number };
}

/**
 * Creates an empty database, in which no entry expires.
 * @param travel stands for the network. It is awaited before each operation, and again before its answer.
 */
export function createMapDatabase(travel: () => unknown = () => {}): MapDatabase {
  const entries = new Map<string, Entry>();
  const counts = { reads: 0, writes: 0, refusals: 0, longestValue: 0 };

  async function roundTrip<Result>(operation: () => Result): Promise<Result> {
    await travel();
    const result = operation();
    await travel();
    return result;
  }

  return {
    entries,
    counts,
    get: (key) =>
      roundTrip(() => {
        counts.reads += 1;
        return entries.get(key);
      }),
    compareAndSet: (key, { expected, value }) =>
      roundTrip(() => {
        if (entries.get(key)?.value !== expected?.value) {
          counts.refusals += 1;
          return false;
        }

        entries.set(key, { value });
        counts.writes += 1;
        counts.longestValue = Math.max(counts.longestValue, value.length);
        return { value };
      }),
  };
}
