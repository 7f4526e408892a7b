// Bounds one server's queue: the calls that had to wait, and are not over yet. There are two bounds. The
// calls must fit into the heap, and no more may wait than can get a turn before their deadline.

import { defaultMaxBytes } from "../../../runtime/system.ts";

/** So many calls may wait for each millisecond that they have, which makes 100,000 for half a second. */
const WAITING_PER_MS = 200;
/** The heap size of a waiting command, and of each unit of its weight. A test measures them. */
const COMMAND_BYTES = 1_900;
const WEIGHT_BYTES = 700;
/** The heap size of a position in the queue, without the name of its key. */
const POSITION_BYTES = 350;

export interface BudgetOptions {
  /** Returns the shortest timeout of all calls to the store. */
  shortestTimeoutMs(): number;
  /** Returns the number of queues that share the memory for waiting calls: one for each server. Default: 1. */
  readonly queues?: (() => number) | undefined;
}

interface BudgetedCall {
  /** The call's work for the store, as a number of plain checks. */
  readonly weight: number;
  /** The bytes that the budget has counted for the call; 0 if it has never waited. */
  heapBytes: number;
}

export class QueueBudget {
  readonly #maxQueueMs: number;
  readonly #options: BudgetOptions;
  #usedBytes = 0;
  /** Read from the system when the first call has to wait. */
  #bytesForAllQueues: number | undefined;

  /** @param maxQueueMs how long a call may wait for a busy store. */
  constructor(maxQueueMs: number, options: BudgetOptions) {
    this.#maxQueueMs = maxQueueMs;
    this.#options = options;
  }

  get hasQueuedCalls(): boolean {
    return this.#usedBytes > 0;
  }

  /**
   * Counts a call until it is released. If it has to wait a second time, it is not counted again.
   * @param name the name under which it waits, which contains its key.
   * @param callBytes its heap size without the key. Default: that of a command with its weight.
   */
  count(
    call: BudgetedCall,
    name: string,
    callBytes = COMMAND_BYTES + WEIGHT_BYTES * call.weight,
  ): void {
    if (call.heapBytes > 0) return;

    // The key and its name are two strings, with up to two bytes for each character.
    call.heapBytes = callBytes + POSITION_BYTES + 4 * name.length;
    this.#usedBytes += call.heapBytes;
  }

  release(call: BudgetedCall): void {
    this.#usedBytes -= call.heapBytes;
  }

  isExceeded(waitingCalls: number): boolean {
    return waitingCalls > this.#maxWaitingCalls || this.#usedBytes > this.#maxBytes;
  }

  get #maxWaitingCalls(): number {
    return WAITING_PER_MS * Math.max(this.#maxQueueMs, this.#options.shortestTimeoutMs());
  }

  get #maxBytes(): number {
    // A queue is freed within seconds, so it may take more memory than the counts of a memory store.
    this.#bytesForAllQueues ??= 2 * defaultMaxBytes();
    return this.#bytesForAllQueues / (this.#options.queues?.() ?? 1);
  }
}
