// Decides how large the policies and the log of changes may be in this process. Each limit is a part of the heap.
//
// New data is accepted only within the "working room", which leaves space for counts, connections and a reload. Data
// that was accepted earlier, or by a node with a larger heap, must still open, so it may fill nearly the whole heap.

import { adviseHeap, HEAP_BYTES } from "tidegate/internal/platform";

const MIB = 2 ** 20;

/** The heap of a service without any data, rounded up. */
const BASE_BYTES = 32 * MIB;
/** For counts, connections, compiled overrides and the history of the log. */
const RESERVED_SHARE = 1 / 4;
/** During a reload, there are the old policies, the new ones, and the written form of those from the start. */
const FILE_FACTOR = 2.75;
/** While a policy is built anew, the effects of its changes exist twice. */
const CHANGES_FACTOR = 1.3;
/** Changes leave a tenth of the working room, so that the file can still grow. */
const CHANGES_SHARE = 0.9;
/** A large file must not keep out all changes. */
const MIN_CHANGES_SHARE = 1 / 8;
/** Blocks have more room, so that other overrides cannot keep them out. */
const BLOCKS_SHARE = 4 / 3;
/** Keeps the last bounds apart: each node can receive what a node has accepted, and start with what it has received. */
const MARGINS = { start: 0, receive: 2 * MIB, accept: 4 * MIB };
/** Even the fullest heap keeps room for the code, the garbage collector and the compiled overrides. */
const FREE = { minBytes: 30 * MIB, bytes: 14 * MIB, share: 1 / 8 };

/** Estimates from heap-use.ts. */
export interface HeapUse {
  readonly fileBytes: number;
  readonly changeBytes: number;
}

export class HeapBudget {
  readonly heapBytes: number;
  /** The size of the policies of the file in force. */
  fileBytes = 0;

  constructor(heapBytes = HEAP_BYTES) {
    this.heapBytes = heapBytes;
  }

  get #workingRoom(): number {
    return (1 - RESERVED_SHARE) * this.heapBytes - BASE_BYTES;
  }

  /** The most data that the heap can hold at all, beside the file in force. */
  maxBytesTo(step: keyof typeof MARGINS): number {
    const freeBytes = Math.max(FREE.minBytes, FREE.bytes + FREE.share * this.heapBytes);
    return this.heapBytes - freeBytes - MARGINS[step] - this.fileBytes;
  }

  /** The largest file that a running service can load, or replace. */
  maxFileBytes(changeBytes = 0): number {
    return (this.#workingRoom - CHANGES_FACTOR * changeBytes) / FILE_FACTOR;
  }

  /** The bound on the changes in force. */
  maxChangeBytes({ areBlocks = false } = {}): number {
    const room = this.#workingRoom;
    const besideFile = CHANGES_SHARE * room - FILE_FACTOR * this.fileBytes;
    const available = areBlocks
      ? BLOCKS_SHARE * room
      : Math.max(besideFile, MIN_CHANGES_SHARE * room);
    return available / CHANGES_FACTOR;
  }

  /** The bound on the log with its history, which grows until the next compaction. It may use half of the reserve. */
  get maxLogBytes(): number {
    return this.#workingRoom + (RESERVED_SHARE / 2) * this.heapBytes;
  }

  /** Returns the end of an error message. It names a heap in which this data is within all limits. */
  advise({ fileBytes = this.fileBytes, changeBytes = 0 }: Partial<HeapUse>): string {
    const room = (FILE_FACTOR * fileBytes + CHANGES_FACTOR * changeBytes) / CHANGES_SHARE;
    return adviseHeap((room + BASE_BYTES) / (1 - RESERVED_SHARE), this.heapBytes);
  }
}
