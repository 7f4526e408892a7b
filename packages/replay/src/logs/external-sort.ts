// Sorts any number of requests by time in little memory. SQLite keeps them in a temporary file, and orders them.
//
// A row for each request would take longer than reading the log. So a row has the requests of a few seconds, and only
// those are sorted in memory.

import type { DatabaseSync } from "node:sqlite";
import { messageOf } from "tidegate/internal/platform";

export interface Entry {
  readonly atMs: number;
  /** Index of the caller. */
  readonly caller: number;
  readonly cost: number;
}

const SLICE_MS = 10_000;
const MAX_UNSAVED = 65_536;
/** An entry is stored as three numbers in a row, in the order of its fields. */
const WIDTH = 3;

/** The entries of one slice of time, or some of them. */
type Block = readonly [slice: number, numbers: ArrayLike<number>];

/** A stable sort. After the last entry, it can be iterated more than once. A small log needs no file. */
export class ExternalSort {
  #length = 0;
  readonly #unsaved = new Map<number, number[]>();
  #database: DatabaseSync | undefined;

  get length(): number {
    return this.#length;
  }

  add({ atMs, caller, cost }: Entry): void {
    const slice = Math.floor(atMs / SLICE_MS);
    const numbers = this.#unsaved.get(slice);
    if (numbers === undefined) this.#unsaved.set(slice, [atMs, caller, cost]);
    else numbers.push(atMs, caller, cost);

    this.#length += 1;
    if (this.#length % MAX_UNSAVED === 0) this.#save();
  }

  *[Symbol.iterator](): Generator<Entry> {
    let entries: Entry[] = [];
    let current: number | undefined;
    for (const [slice, numbers] of this.#listBlocks()) {
      if (slice !== current) {
        yield* entries.sort(compareTimes);
        entries = [];
        current = slice;
      }
      for (let at = 0; at < numbers.length; at += WIDTH) {
        entries.push({ atMs: numbers[at]!, caller: numbers[at + 1]!, cost: numbers[at + 2]! });
      }
    }
    yield* entries.sort(compareTimes);
  }

  /** Lists the blocks in the order of time, and those of one slice in the order of their arrival. */
  *#listBlocks(): Generator<Block> {
    if (this.#database === undefined) {
      yield* [...this.#unsaved].sort(([a], [b]) => a - b);
      return;
    }

    this.#save();
    const select = this.#database.prepare("SELECT * FROM blocks ORDER BY slice, rowid");
    for (const { slice, numbers } of select.iterate()) {
      yield [slice as number, new Float64Array((numbers as Uint8Array).buffer)];
    }
  }

  #save(): void {
    try {
      this.#database ??= openTemporaryDatabase();
      const insert = this.#database.prepare("INSERT INTO blocks VALUES (?, ?)");
      for (const [slice, numbers] of this.#unsaved) insert.run(slice, new Float64Array(numbers));
      this.#unsaved.clear();
    } catch (cause) {
      const remedy = "set TMPDIR to a writable folder with free space";
      throw new Error(`sorting needs a temporary file (${messageOf(cause)}); ${remedy}`, { cause });
    }
  }
}

function compareTimes(a: Entry, b: Entry): number {
  return a.atMs - b.atMs;
}

/** A database without a name is a file that the system frees when the process ends, even after a crash. */
function openTemporaryDatabase(): DatabaseSync {
  // Node 22 prints a warning when this module loads, which a small log is spared.
  const database = new (process.getBuiltinModule("node:sqlite").DatabaseSync)("");
  // Nothing has to last, so the one transaction is never committed.
  database.exec(`
    PRAGMA journal_mode = OFF;
    CREATE TABLE blocks (slice REAL, numbers BLOB);
    CREATE INDEX by_slice ON blocks (slice);
    BEGIN;
  `);
  return database;
}
