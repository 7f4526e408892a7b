// Sorts any number of requests by time in little memory: sorted runs go to a temporary file, and are merged from there.

import { randomUUID } from "node:crypto";
import { openSync, readSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { messageOf } from "tidegate/internal/platform";

export interface Entry {
  readonly atMs: number;
  /** Index of the caller. */
  readonly caller: number;
  readonly cost: number;
}

/** An entry is stored as three numbers in a row, in the order of its fields. */
const WIDTH = 3;
const ENTRY_BYTES = WIDTH * Float64Array.BYTES_PER_ELEMENT;
/** Entries in one read of the file. */
const BLOCK_LENGTH = 1_024;
/** Entries that are sorted in memory at once. */
const RUN_LENGTH = 128 * BLOCK_LENGTH;

/** The position of a merge in one sorted run. */
interface RunCursor {
  readonly run: number;
  readonly rest: Iterator<Entry, undefined>;
  head: Entry;
}

/** A stable sort that can be iterated more than once. A single run needs no file. */
export class ExternalSort {
  #length = 0;
  /** The entries since the last full run. */
  readonly #unsorted = new Float64Array(WIDTH * RUN_LENGTH);
  #file: number | undefined;

  get length(): number {
    return this.#length;
  }

  add({ atMs, caller, cost }: Entry): void {
    const offset = WIDTH * (this.#length % RUN_LENGTH);
    this.#unsorted[offset] = atMs;
    this.#unsorted[offset + 1] = caller;
    this.#unsorted[offset + 2] = cost;

    this.#length += 1;
    if (this.#length % RUN_LENGTH === 0) this.#saveRun();
  }

  [Symbol.iterator](): Generator<Entry> {
    const savedRuns = Array.from({ length: Math.floor(this.#length / RUN_LENGTH) }, (_, run) =>
      readEntries(this.#readBlocks(run)),
    );
    const lastRun = readEntries([this.#sortRun(this.#length % RUN_LENGTH)]);
    return merge([...savedRuns, lastRun]);
  }

  #saveRun(): void {
    try {
      this.#file ??= openTemporaryFile();
      writeFileSync(this.#file, this.#sortRun(RUN_LENGTH));
    } catch (cause) {
      const remedy = "set TMPDIR to a writable folder with free space";
      throw new Error(`sorting needs a temporary file (${messageOf(cause)}); ${remedy}`, { cause });
    }
  }

  /** Returns a sorted copy of the first `length` unsorted entries. */
  #sortRun(length: number): Float64Array {
    const unsorted = this.#unsorted;
    const offsets = Array.from({ length }, (_, index) => WIDTH * index);
    offsets.sort((a, b) => unsorted[a]! - unsorted[b]!);

    const sorted = new Float64Array(WIDTH * length);
    for (const [index, offset] of offsets.entries()) {
      for (let field = 0; field < WIDTH; field += 1) {
        sorted[WIDTH * index + field] = unsorted[offset + field]!;
      }
    }
    return sorted;
  }

  /** Each block overwrites the one before. */
  *#readBlocks(run: number): Generator<Float64Array> {
    const block = new Float64Array(WIDTH * BLOCK_LENGTH);
    for (let index = 0; index < RUN_LENGTH; index += BLOCK_LENGTH) {
      readSync(this.#file!, block, { position: ENTRY_BYTES * (run * RUN_LENGTH + index) });
      yield block;
    }
  }
}

/** Merges sorted runs. A sorted list of cursors does the work of a heap, because few runs of a real log overlap. */
function* merge(runs: readonly Iterator<Entry, undefined>[]): Generator<Entry> {
  const cursors: RunCursor[] = [];
  for (const [run, rest] of runs.entries()) {
    const head = rest.next().value;
    if (head !== undefined) cursors.push({ run, rest, head });
  }
  cursors.sort(compareCursors);

  for (let first = cursors[0]; first !== undefined; first = cursors[0]) {
    yield first.head;

    const next = first.rest.next().value;
    if (next === undefined) {
      cursors.shift();
    } else {
      first.head = next;
      moveBack(first, cursors);
    }
  }
}

/** Moves the first cursor back to its place in the sorted list. */
function moveBack(first: RunCursor, cursors: RunCursor[]): void {
  for (let index = 1; index < cursors.length; index += 1) {
    const other = cursors[index]!;
    if (compareCursors(first, other) < 0) return;
    cursors[index - 1] = other;
    cursors[index] = first;
  }
}

/** At equal times the earlier run comes first, which keeps the sort stable. */
function compareCursors(a: RunCursor, b: RunCursor): number {
  return a.head.atMs - b.head.atMs || a.run - b.run;
}

function* readEntries(blocks: Iterable<Float64Array>): Generator<Entry, undefined> {
  for (const block of blocks) {
    for (let at = 0; at < block.length; at += WIDTH)
      yield { atMs: block[at]!, caller: block[at + 1]!, cost: block[at + 2]! };
  }
}

/** The file loses its name at once, so the system frees it when the process ends, even after a crash. */
function openTemporaryFile(): number {
  const path = join(tmpdir(), `tidegate-${randomUUID()}`);
  const file = openSync(path, "wx+", 0o600);
  unlinkSync(path);
  return file;
}
