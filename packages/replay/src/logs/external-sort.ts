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
type Block = readonly [slice: number, numbers: Float64Array];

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
    for (const numbers of joinSlices(this.#listBlocks())) {
      const offsets = sortOffsets(numbers);
      for (let index = 0; index < offsets.length; index += 1) {
        const at = offsets[index]!;
        yield { atMs: numbers[at]!, caller: numbers[at + 1]!, cost: numbers[at + 2]! };
      }
    }
  }

  /** Lists the blocks in the order of time, and those of one slice in the order of their arrival. */
  *#listBlocks(): Generator<Block> {
    if (this.#database === undefined) {
      const blocks = [...this.#unsaved].sort(([a], [b]) => a - b);
      for (const [slice, numbers] of blocks) yield [slice, new Float64Array(numbers)];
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

/** Yields the numbers of each slice. */
function* joinSlices(blocks: Iterable<Block>): Generator<Float64Array> {
  let parts: Float64Array[] = [];
  let current: number | undefined;
  for (const [slice, numbers] of blocks) {
    if (slice !== current) {
      yield concat(parts);
      parts = [];
      current = slice;
    }
    parts.push(numbers);
  }
  yield concat(parts);
}

function concat(parts: readonly Float64Array[]): Float64Array {
  if (parts.length === 1) return parts[0]!;

  const joined = new Float64Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/** Returns the offsets of the entries in the order of time. Most logs have that order already. */
function sortOffsets(numbers: Float64Array): number[] {
  const offsets: number[] = [];
  let isSorted = true;
  for (let at = 0; at < numbers.length; at += WIDTH) {
    offsets.push(at);
    if (at > 0 && numbers[at]! < numbers[at - WIDTH]!) isSorted = false;
  }
  return isSorted ? offsets : offsets.sort((a, b) => numbers[a]! - numbers[b]!);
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
