// The calls that wait for a transaction of an SQL store, in FIFO order. They leave in batches.
//
// A call is postponed if another node has locked one of its rows. It comes back here as long as its timeout leaves room
// for another transaction. Otherwise it is handed back: rejected with POSTPONED, which tells the limiter that the store
// is busy and not down. For example, a check has a timeout of 250 ms, of which 225 ms are usable. If it has waited for
// 200 ms and the last transaction took 30 ms, it is handed back.

import { POSTPONED } from "../../errors.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import { RowBatch } from "../rows/row-batch.ts";
import { type QueuedCall, type RowCall, timeoutMsOf } from "../rows/row-calls.ts";
import { hasCaller } from "./lock-contention.ts";

export interface SentBatch {
  readonly batch: RowBatch;
  readonly calls: readonly QueuedCall[];
  /** Whether the batch was too small for all calls, so that some had to stay in the queue. */
  readonly isFull: boolean;
  readonly startedAt: number;
}

/** A full batch takes a few milliseconds, in which other nodes cannot use its rows. */
const MAX_BATCH_CALLS = 1_024;
const MAX_BATCH_ROWS = 256;
const MAX_QUEUED = 100_000;
/** Share of its timeout in which a postponed call is tried again. The rest is for a slower transaction. */
const USABLE_SHARE = 0.9;

export class BatchQueue {
  readonly #clock: SteadyClock;
  #calls: QueuedCall[] = [];
  #busyAnswers = 0;

  constructor(clock: SteadyClock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#calls.length === 0;
  }

  get isFull(): boolean {
    return this.#calls.length >= MAX_QUEUED;
  }

  /** Rises whenever a commit leaves callers waiting. It shows the limiter that their delay is load, and no outage. */
  get busyAnswers(): number {
    return this.#busyAnswers;
  }

  add<Value>(call: RowCall): Promise<Value> {
    const since = this.#clock.steady();
    return new Promise((resolve, reject) => this.#calls.push({ call, since, resolve, reject }));
  }

  takeBatch(): SentBatch {
    const batch = new RowBatch();
    for (const { call } of this.#calls) {
      batch.add(call);
      if (batch.calls.length >= MAX_BATCH_CALLS || batch.names.size >= MAX_BATCH_ROWS) break;
    }

    const calls = this.#calls.splice(0, batch.calls.length);
    return { batch, calls, isFull: this.#calls.length > 0, startedAt: this.#clock.steady() };
  }

  takeAll(): QueuedCall[] {
    return this.#calls.splice(0);
  }

  /**
   * Queues the postponed calls of a committed batch again, normally at the front.
   * @param upSince since when the database has answered. A timeout does not include the wait for a connection.
   */
  putBack(
    postponed: readonly QueuedCall[],
    { isFull, startedAt }: SentBatch,
    upSince: number,
  ): void {
    const retries = this.#handBackLate(postponed, startedAt, upSince);
    if (isFull) {
      // The whole queue waits because of load. Postponed calls then lose their position, or they could keep other keys
      // out of every batch.
      this.#calls = this.#handBackLate(this.#calls, startedAt, upSince).concat(retries);
    } else {
      this.#calls.unshift(...retries);
    }
  }

  /** Rejects the calls that have no time for another transaction like the last one, and returns the others. */
  #handBackLate(calls: readonly QueuedCall[], startedAt: number, upSince: number): QueuedCall[] {
    const leavesCallersWaiting = calls.some(({ call }) => hasCaller(call));
    if (leavesCallersWaiting) this.#busyAnswers += 1;

    const now = this.#clock.steady();
    const msSince = (instant: number) => (now - Math.max(instant, upSince)) / 1_000;
    const transactionMs = msSince(startedAt);

    const inTime: QueuedCall[] = [];
    for (const queued of calls) {
      const neededMs = msSince(queued.since) + transactionMs;
      if (neededMs < USABLE_SHARE * timeoutMsOf(queued.call)) {
        inTime.push(queued);
      } else {
        queued.reject(POSTPONED);
      }
    }
    return inTime;
  }
}
