// Keeps a node from starting with saved changes that its heap cannot hold. V8 would end the process at each start,
// without naming the cause. The changes stay as they are, and open in a larger heap.

import { TidegateError } from "tidegate";
import { CHANGE_BYTES, type HeapBudget } from "tidegate-control";

/** Measures the pages that the head names, without passing them to this thread. */
export const SELECT_SIZE = `SELECT total(length(page)) AS characters,
    total(length(page) - length(replace(page, char(10), ''))) AS lines
  FROM changes, meta
  WHERE name = 'changes' AND id BETWEEN json_extract(value, '$.first') AND json_extract(value, '$.last')`;

export interface SavedSize {
  readonly characters: number;
  readonly lines: number;
}

/** Changes in force take at most about this many times the memory of their entries. */
const MAX_EFFECT_FACTOR = 2;

/**
 * Call it before a log is read. Its pages are then in memory beside its entries.
 * @param heldBytes the size of the logs that have been read already.
 */
export function requireRoomToRead(
  heap: HeapBudget,
  { path, size, heldBytes }: { path: string; size: SavedSize | undefined; heldBytes: number },
): void {
  if (size === undefined) return;

  const entryBytes = size.characters + CHANGE_BYTES * size.lines;
  if (heldBytes + entryBytes + size.characters <= heap.maxBytesTo("start")) return;
  throw tooLarge(heap, path, MAX_EFFECT_FACTOR * entryBytes);
}

/** Call it before the changes are put in force. */
export function requireRoomToApply(heap: HeapBudget, path: string, changeBytes: number): void {
  if (changeBytes > heap.maxBytesTo("start")) throw tooLarge(heap, path, changeBytes);
}

function tooLarge(heap: HeapBudget, path: string, changeBytes: number): TidegateError {
  const message =
    `${path} is intact, but its changes need more memory than this process has: ` +
    heap.advise({ changeBytes });
  return new TidegateError("INVALID_OPTION", message, { field: "data.directory" });
}
