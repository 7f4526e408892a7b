// Sorts any number of requests by time in little memory. SQLite keeps them in a temporary file, and orders them.
//
// A row for each request would take longer than reading the log. So a row has the requests of a few seconds, and only
// those are sorted in memory.

import { DatabaseSync } from "node:sqlite";
import { messageOf } from "tidegate/internal/platform";

export interface Entry {
  readonly atMs: number;
  /** Index of the caller. */
  readonly caller: number;
  readonly cost: number;
}

const SLICE_MS = 10_000;
const MAX_UNSAVED = 131_072;
/** An entry is stored as three numbers in a row, in the order of its fields. */
const WIDTH = 3;

/** SQLite joins only text, but keeps its bytes as they are. */
const SELECT_SLICES = `
  SELECT CAST(group_concat(numbers, '' ORDER BY rowid) AS BLOB) AS bytes
  FROM blocks GROUP BY slice ORDER BY slice`;

/** A stable sort. After the last entry, it can be iterated more than once. A small log needs no file. */
export class ExternalSort {
  #length = 0;
  readonly #buffer = new Float64Array(WIDTH * MAX_UNSAVED);
  #unsavedLength = 0;
  #database: DatabaseSync | undefined;

  get length(): number {
    return this.#length;
  }

  add({ atMs, caller, cost }: Entry): void {
    const at = WIDTH * this.#unsavedLength;
    this.#buffer[at] = atMs;
    this.#buffer[at + 1] = caller;
    this.#buffer[at + 2] = cost;

    this.#length += 1;
    this.#unsavedLength += 1;
    if (this.#unsavedLength === MAX_UNSAVED) this.#save();
  }

  *[Symbol.iterator](): Generator<Entry> {
    for (const slice of this.#listSlices()) {
      const numbers = sortByTime(slice);
      for (let at = 0; at < numbers.length; at += WIDTH) {
        yield { atMs: numbers[at]!, caller: numbers[at + 1]!, cost: numbers[at + 2]! };
      }
    }
  }

  get #unsaved(): Float64Array {
    return this.#buffer.subarray(0, WIDTH * this.#unsavedLength);
  }

  /** Lists the slices in the order of time. Equal times within a slice are in the order of their arrival. */
  *#listSlices(): Generator<Float64Array> {
    if (this.#database === undefined) {
      yield this.#unsaved;
      return;
    }

    this.#save();
    for (const { bytes } of this.#database.prepare(SELECT_SLICES).iterate()) {
      yield new Float64Array((bytes as Uint8Array).buffer);
    }
  }

  #save(): void {
    try {
      this.#database ??= openTemporaryDatabase();
      const insert = this.#database.prepare("INSERT INTO blocks VALUES (?, ?)");
      for (const block of cutIntoSlices(sortByTime(this.#unsaved))) {
        insert.run(sliceOf(block[0]!), block);
      }
      this.#unsavedLength = 0;
    } catch (cause) {
      const remedy = "set TMPDIR to a writable folder with free space";
      throw new Error(`sorting needs a temporary file (${messageOf(cause)}); ${remedy}`, { cause });
    }
  }
}

function sliceOf(atMs: number): number {
  return Math.floor(atMs / SLICE_MS);
}

function* cutIntoSlices(sorted: Float64Array): Generator<Float64Array> {
  let start = 0;
  for (let end = WIDTH; end <= sorted.length; end += WIDTH) {
    if (end < sorted.length && sliceOf(sorted[end]!) === sliceOf(sorted[start]!)) continue;
    yield sorted.subarray(start, end);
    start = end;
  }
}

/** Most logs are in the order of time already, and need no copy. */
function sortByTime(numbers: Float64Array): Float64Array {
  if (isSorted(numbers)) return numbers;

  const offsets = Array.from({ length: numbers.length / WIDTH }, (_, index) => WIDTH * index);
  offsets.sort((a, b) => numbers[a]! - numbers[b]!);

  const sorted = new Float64Array(numbers.length);
  for (let at = 0; at < sorted.length; at += 1) {
    sorted[at] = numbers[offsets[Math.floor(at / WIDTH)]! + (at % WIDTH)]!;
  }
  return sorted;
}

function isSorted(numbers: Float64Array): boolean {
  for (let at = WIDTH; at < numbers.length; at += WIDTH) {
    if (numbers[at]! < numbers[at - WIDTH]!) return false;
  }
  return true;
}

/** A database without a name is a file that the system frees when the process ends, even after a crash. */
function openTemporaryDatabase(): DatabaseSync {
  const database = new DatabaseSync("");
  // Nothing has to last, so the one transaction is never committed.
  database.exec(`
    PRAGMA journal_mode = OFF;
    CREATE TABLE blocks (slice REAL, numbers BLOB);
    CREATE INDEX by_slice ON blocks (slice);
    BEGIN;
  `);
  return database;
}
