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

/** Numbers in an entry. */
const WIDTH = 3;
const ENTRY_BYTES = WIDTH * Float64Array.BYTES_PER_ELEMENT;
/** Entries in one read of the file. */
const BLOCK_LENGTH = 1_024;
const RUN_LENGTH = 128 * BLOCK_LENGTH;

/** A stable sort that can be iterated more than once. A single run needs no file. */
export class ExternalSort {
  length = 0;
  readonly #unsorted = new Float64Array(WIDTH * RUN_LENGTH);
  #file: number | undefined;

  add({ atMs, caller, cost }: Entry): void {
    const offset = WIDTH * (this.length++ % RUN_LENGTH);
    this.#unsorted[offset] = atMs;
    this.#unsorted[offset + 1] = caller;
    this.#unsorted[offset + 2] = cost;
    if (this.length % RUN_LENGTH !== 0) return;
    try {
      this.#file ??= openTemporaryFile();
      writeFileSync(this.#file, this.#sortRun(RUN_LENGTH));
    } catch (cause) {
      const remedy = "set TMPDIR to a writable folder with free space";
      throw new Error(`sorting needs a temporary file (${messageOf(cause)}); ${remedy}`, { cause });
    }
  }

  *[Symbol.iterator](): Generator<Entry> {
    const saved = Array.from({ length: Math.floor(this.length / RUN_LENGTH) }, (_, run) =>
      this.#readRun(run),
    );
    const runs = [...saved, [this.#sortRun(this.length % RUN_LENGTH)]].map(readEntries);
    const heads = runs.map((run) => run.next().value);
    const compare = (a: number, b: number) => heads[a]!.atMs - heads[b]!.atMs || a - b;
    const queue = [...runs.keys()].filter((run) => heads[run]).sort(compare);
    while (queue.length > 0) {
      const run = queue[0]!;
      yield heads[run]!;
      heads[run] = runs[run]!.next().value;
      if (heads[run] === undefined) queue.shift();
      // Few runs of a real log overlap, so the run stays near the front.
      else
        for (let at = 1; at < queue.length && compare(queue[at]!, run) < 0; at += 1)
          [queue[at - 1], queue[at]] = [queue[at]!, run];
    }
  }

  #sortRun(length: number): Float64Array {
    const numbers = this.#unsorted;
    const offsets = Array.from({ length }, (_, index) => WIDTH * index);
    offsets.sort((a, b) => numbers[a]! - numbers[b]!);
    const sorted = new Float64Array(WIDTH * length);
    for (let at = 0; at < sorted.length; at += 1)
      sorted[at] = numbers[offsets[Math.floor(at / WIDTH)]! + (at % WIDTH)]!;
    return sorted;
  }

  *#readRun(run: number): Generator<Float64Array> {
    const block = new Float64Array(WIDTH * BLOCK_LENGTH);
    for (let index = 0; index < RUN_LENGTH; index += BLOCK_LENGTH) {
      readSync(this.#file!, block, { position: ENTRY_BYTES * (run * RUN_LENGTH + index) });
      yield block;
    }
  }
}

function* readEntries(blocks: Iterable<Float64Array>): Generator<Entry, undefined> {
  for (const block of blocks)
    for (let at = 0; at < block.length; at += WIDTH)
      yield { atMs: block[at]!, caller: block[at + 1]!, cost: block[at + 2]! };
}

/** The file loses its name at once, so the system frees it when the process ends, even after a crash. */
function openTemporaryFile(): number {
  const path = join(tmpdir(), `tidegate-${randomUUID()}`);
  const file = openSync(path, "wx+", 0o600);
  unlinkSync(path);
  return file;
}
