// Keeps the positions of a job that needs several keys at once, in the wait queues that it has left.
//
// Such a job stands only in the queue of the key that denied it last. Suppose that it has waited 2 s for key A, and is
// then denied by key B. If other jobs used up A meanwhile, it might never find both keys free. So a placeholder keeps
// its position in A's queue, for as long as it has waited there: 2 s.

import type { Timer } from "../../../ports/timer.ts";
import { createWaiter, type Waiter } from "./wait-queue.ts";
import type { WaitQueues } from "./wait-queues.ts";

export class KeptPositions {
  readonly #waiter: Waiter;
  readonly #queues: WaitQueues;
  /** By the name of a queue: the milliseconds for which its key has denied the job. */
  readonly #waitedMs = new Map<string, number>();
  /** Each removes one placeholder. */
  #removers: (() => void)[] = [];

  constructor(waiter: Waiter, queues: WaitQueues) {
    this.#waiter = waiter;
    this.#queues = queues;
  }

  /** Records that the job has slept for `ms` more in the queue with this name. */
  addWait(name: string, ms: number): void {
    this.#waitedMs.set(name, (this.#waitedMs.get(name) ?? 0) + Math.max(ms, 0));
  }

  /** Returns how long the job has waited in a queue, if its placeholder is the head there; otherwise 0. */
  waitedAsHeadMs(name: string): number {
    // A placeholder has the arrival number of its job, which no other job shares.
    const isHead = this.#queues.headOf(name)?.arrival === this.#waiter.arrival;
    return isHead ? (this.#waitedMs.get(name) ?? 0) : 0;
  }

  /** Replaces the placeholders, after the job has moved to another queue. */
  renew(timer: Timer): void {
    this.release();

    const currentName = this.#waiter.queue?.name;
    const others = [...this.#waitedMs].filter(([name]) => name !== currentName);
    this.#removers = others.map(([name, ms]) => this.#addPlaceholder(name, ms, timer));
  }

  /** Removes all placeholders. */
  release(): void {
    for (const remove of this.#removers) remove();
  }

  /** Returns a function that removes the placeholder before its time is up. */
  #addPlaceholder(name: string, ms: number, timer: Timer): () => void {
    // A placeholder makes no calls, so it needs no requests and no deadline.
    // It shares the job's sleeper, so a queue that wakes the placeholder wakes the job.
    const placeholder = createWaiter({
      arrival: this.#waiter.arrival,
      sleeper: this.#waiter.sleeper,
      requests: [],
      queueNames: [],
      isList: false,
      ttl: undefined,
      sinceUs: 0,
      untilUs: Number.POSITIVE_INFINITY,
    });
    this.#queues.join(placeholder, name);

    const cancelTimer = timer.after(Math.ceil(ms), () => this.#queues.leave(placeholder));
    return () => {
      cancelTimer();
      this.#queues.leave(placeholder);
    };
  }
}
