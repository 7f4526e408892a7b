// Rejects a log that the heap cannot hold. Its requests are sorted on disk, so their number is free. But a replay keeps
// every caller in memory, and all requests that have the same time.

import { formatNumber } from "tidegate/internal/options";
import { adviseHeap, HEAP_BYTES } from "tidegate/internal/platform";
import { RejectedLog } from "./log-sample.ts";

/** The command itself, and the sorting. */
const BASE_BYTES = 40 * 2 ** 20;
/** A caller in the log, in the report and in the limiter, without its key. */
const CALLER_BYTES = 450;
/** The log and the limiter each have the key, and a character may take two bytes. */
const KEY_COPIES = 2;
/** V8 has no Map with more than 16 million keys. */
export const MAX_CALLERS = 16_000_000;
/** Requests with the same time may take a quarter of the room, at about 250 bytes each. */
const ROOM_PER_SIMULTANEOUS = 1_000;
const CALLERS_SHARE = 3 / 4;

/** The default of a memory store has room for a million callers, and would forget the counts of further ones. */
export const STORE_BYTES = Math.min(Math.floor(HEAP_BYTES / 4), 2 ** 29);

export class ReplayRoom {
  readonly maxSimultaneous: number;
  readonly #heapBytes: number;
  #callers = 0;
  #callerBytes = 0;

  constructor(heapBytes = HEAP_BYTES) {
    this.#heapBytes = heapBytes;
    this.maxSimultaneous = Math.floor((heapBytes - BASE_BYTES) / ROOM_PER_SIMULTANEOUS);
  }

  /** @throws RejectedLog */
  addCaller(key: string): void {
    const problem = () =>
      `has more than ${formatNumber(this.#callers)} callers; replay a part of it`;
    if (this.#callers === MAX_CALLERS) throw new RejectedLog(problem());

    this.#callerBytes += CALLER_BYTES + KEY_COPIES * Buffer.byteLength(key);
    if (this.#callerBytes > CALLERS_SHARE * (this.#heapBytes - BASE_BYTES)) {
      throw new RejectedLog(`${problem()}, or add memory: ${this.#advise()}`);
    }
    this.#callers += 1;
  }

  /** @throws RejectedLog */
  requireForSimultaneous(requests: number): void {
    const max = this.maxSimultaneous;
    if (requests <= max) return;
    throw new RejectedLog(
      `has more than ${formatNumber(max)} requests with the same time; check --time, or add memory: ${this.#advise()}`,
    );
  }

  /** The rest of the log is unread, so the advice is a guess. */
  #advise(): string {
    return adviseHeap(8 * this.#heapBytes, this.#heapBytes);
  }
}
