// The calls that wait for one key, in FIFO order.

import type { RowCall } from "../rows/row-calls.ts";
import type { WaitingCall } from "./call-waits.ts";

/** A batch takes a few milliseconds at most. */
const MAX_BATCH_CALLS = 1_024;
/** A call with an id adds a record to the value, and may need a read of its own. */
const MAX_BATCH_RECORDS = 64;

export class KeyQueue {
  /** The key in the database. */
  readonly key: string;
  #calls: WaitingCall[] = [];

  constructor(key: string) {
    this.key = key;
  }

  get isEmpty(): boolean {
    return this.#calls.length === 0;
  }

  add(queued: WaitingCall): void {
    this.#calls.push(queued);
  }

  /** Returns the batch with as many further calls as fit, and removes those from the queue. */
  fillBatch(batch: readonly WaitingCall[]): WaitingCall[] {
    const calls = batch.concat(this.#calls);
    let size = 0;
    let records = 0;
    for (const { call } of calls) {
      if (size >= MAX_BATCH_CALLS || records >= MAX_BATCH_RECORDS) break;
      size += 1;
      if (mayHaveRecord(call)) records += 1;
    }

    this.#calls = calls.splice(size);
    return calls;
  }

  putBack(calls: readonly WaitingCall[]): void {
    this.#calls = calls.concat(this.#calls);
  }

  takeAll(): WaitingCall[] {
    return this.#calls.splice(0);
  }
}

function mayHaveRecord(call: RowCall): boolean {
  const isPlain = call.kind === "decide" || (call.kind === "take" && call.record === undefined);
  return !isPlain;
}
