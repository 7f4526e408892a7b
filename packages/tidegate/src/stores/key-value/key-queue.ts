// The calls that wait for one key, in FIFO order.
//
// A caller gets the fallback's answer after its timeout, and must not be charged after that. So a call that has waited
// too long is handed back: rejected with POSTPONED, which the limiter answers by sending it again if its caller still
// waits.

import { POSTPONED } from "../../errors.ts";
import type { QueuedCall, RowCall } from "../rows/row-calls.ts";

/** A batch takes a few milliseconds at most. */
const MAX_BATCH_CALLS = 1_024;
/** A call with an id adds a record to the value, and may need a read of its own. */
const MAX_BATCH_RECORDS = 64;

/** Returns the share of its timeout that a call has used up. */
export type MeasureWait = (queued: QueuedCall) => number;

export class KeyQueue {
  /** The key in the database. */
  readonly key: string;
  #calls: QueuedCall[] = [];

  constructor(key: string) {
    this.key = key;
  }

  get isEmpty(): boolean {
    return this.#calls.length === 0;
  }

  add(queued: QueuedCall): void {
    this.#calls.push(queued);
  }

  /** Returns the batch with as many further calls as fit, and removes those from the queue. */
  fillBatch(batch: readonly QueuedCall[]): QueuedCall[] {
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

  putBack(calls: readonly QueuedCall[]): void {
    this.#calls = calls.concat(this.#calls);
  }

  takeAll(): QueuedCall[] {
    return this.#calls.splice(0);
  }
}

/** Hands back the calls for which `isLate` is true, and returns the others. */
export function handBackLate(
  calls: readonly QueuedCall[],
  isLate: (queued: QueuedCall) => boolean,
): QueuedCall[] {
  const inTime: QueuedCall[] = [];
  for (const queued of calls) {
    if (isLate(queued)) queued.reject(POSTPONED);
    else inTime.push(queued);
  }
  return inTime;
}

function mayHaveRecord(call: RowCall): boolean {
  const isPlain = call.kind === "decide" || (call.kind === "take" && call.record === undefined);
  return !isPlain;
}
