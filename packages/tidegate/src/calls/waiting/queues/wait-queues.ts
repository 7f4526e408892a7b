// All wait queues of one limiter's schedule(). A key has one queue for each plan and combination of units
// (queue-name.ts). A queue exists only while it has waiters.
//
// A job with a list of requests has several queue names, but stands in only one queue: the one that held it up last.
// So an exhausted key holds up no jobs of other keys.

import { IS_WORKER } from "../../../platform/node-module.ts";
import type { Reply } from "./calls-in-flight.ts";
import { keyOfQueue } from "./queue-name.ts";
import { type Waiter, WaitQueue } from "./wait-queue.ts";

export class WaitQueues {
  readonly #byName = new Map<string, WaitQueue>();
  /** The same queues, by "policy:key". */
  readonly #byKey = new Map<string, WaitQueue[]>();
  #size = 0;
  #arrivals = 0;

  /** The number of waiters in all queues. */
  get size(): number {
    return this.#size;
  }

  /** The number of jobs so far. */
  get arrivals(): number {
    return this.#arrivals;
  }

  /** Returns the `arrival` of a new job. */
  countArrival(): number {
    return this.#arrivals++;
  }

  /**
   * Puts a waiter into one of its queues: into the first whose older jobs hold it up, if there is one.
   * @returns when it may ask the store: `nowUs`, a later time, or Infinity if it must wait to be woken.
   */
  lineUp(waiter: Waiter, nowUs: number): number {
    const queuesAhead = this.#findQueuesAhead(waiter);
    for (const queue of queuesAhead) {
      const sendUs = queue.findSendTimeUs(waiter);
      if (sendUs > nowUs) {
        this.join(waiter, queue.name);
        return sendUs;
      }
    }

    // Nothing holds it up. It stays where it is; a newcomer joins the jobs ahead, or else opens a queue.
    const existing = waiter.queue ?? queuesAhead[0];
    this.join(waiter, existing?.name ?? waiter.queueNames[0]!);
    return nowUs;
  }

  /** Moves a waiter to the queue with this name, and returns that. */
  join(waiter: Waiter, name: string): WaitQueue {
    if (waiter.queue?.name === name) return waiter.queue;
    this.leave(waiter);

    const queue = this.#byName.get(name) ?? this.#open(name);
    queue.insert(waiter);
    this.#size += 1;
    return queue;
  }

  leave(waiter: Waiter): void {
    const { queue } = waiter;
    if (queue === undefined) return;

    queue.remove(waiter);
    this.#size -= 1;
    if (queue.head === undefined) this.#close(queue);
  }

  /**
   * Makes a waiter's call through its queue, in which equal jobs share their answers.
   * @returns undefined if the waiter must ask again; see CallsInFlight.add().
   */
  async ask(waiter: Waiter, nowUs: number, call: () => Promise<Reply>): Promise<Reply | undefined> {
    const { queue } = waiter;
    if (queue === undefined) return call();

    // The answer will replace the queue's last denial.
    queue.outlook.clearDenial();

    // A Cloudflare Worker may cancel the request of any job without notice, so none may depend on another's call.
    if (IS_WORKER) return call();

    const reply = queue.beginCall(waiter, nowUs, call);
    try {
      return await reply;
    } finally {
      queue.endCall(waiter);
    }
  }

  /** Lets the head of each queue of these keys ask again; by default, of all keys. */
  wake(keys: Iterable<string> = this.#byKey.keys()): void {
    for (const key of keys) {
      for (const queue of this.#byKey.get(key) ?? []) {
        queue.wake();
      }
    }
  }

  headOf(name: string): Waiter | undefined {
    return this.#byName.get(name)?.head;
  }

  /** Returns the head of one of the waiter's queues, if it arrived before the waiter. */
  findOlderHead(waiter: Waiter): Waiter | undefined {
    return this.#findQueuesAhead(waiter)[0]?.head;
  }

  /** Whether another queue competes for one of the waiter's keys. */
  hasRivalQueue({ queueNames }: Waiter): boolean {
    return queueNames.some((name) => {
      const queuesOfKey = this.#byKey.get(keyOfQueue(name));
      return queuesOfKey?.some((queue) => queue.name !== name);
    });
  }

  /** Returns the waiter's queues in which an older job waits. */
  #findQueuesAhead(waiter: Waiter): WaitQueue[] {
    return waiter.queueNames
      .map((name) => this.#byName.get(name))
      .filter((queue): queue is WaitQueue => queue?.hasHeadOlderThan(waiter) === true);
  }

  #open(name: string): WaitQueue {
    const queue = new WaitQueue(name);
    this.#byName.set(name, queue);

    const key = keyOfQueue(name);
    const others = this.#byKey.get(key) ?? [];
    this.#byKey.set(key, [...others, queue]);
    return queue;
  }

  #close(queue: WaitQueue): void {
    this.#byName.delete(queue.name);

    const key = keyOfQueue(queue.name);
    const others = this.#byKey.get(key)!.filter((other) => other !== queue);
    if (others.length > 0) {
      this.#byKey.set(key, others);
    } else {
      this.#byKey.delete(key);
    }
  }
}
