// The requests of this process that wait in schedule(). Each stands in the FIFO wait queue of one of its keys: the last
// one that denied it. Only the head of a queue asks the limiter, so a key that is exhausted holds up no other key.
// A list that moves on keeps its position in its earlier queues for a while. Otherwise it might never find all keys
// free.

import { LinkedList } from "../algorithms/linked-list.ts";
import type { Decision } from "../decisions/decision.ts";
import { withResolvers } from "../platform/es2024.ts";
import type { Timer } from "../ports/timer.ts";

export interface WaitQueue {
  readonly name: string;
  /** In the order of arrival. An array would take quadratic time for a long queue. */
  readonly waiters: LinkedList<Waiter>;
  /** Why the first one waits; undefined while it asks the limiter. */
  denial: Decision | undefined;
}

export class Waiter {
  /** The names of its keys, by request. */
  readonly names: readonly string[];
  readonly arrival: number;
  queue: WaitQueue | undefined;
  before: Waiter | undefined;
  after: Waiter | undefined;
  /** Whether `wake` was called since the last pause. */
  isWoken = false;
  /** For a list: the milliseconds for which each key has denied it. */
  waitedMs: Map<string, number> | undefined;
  /** Each gives up one of its positions in other queues. */
  releases: (() => void)[] | undefined;
  #resume: (() => void) | undefined;

  constructor(names: readonly string[], arrival: number) {
    this.names = names;
    this.arrival = arrival;
  }

  /** Its positions in other queues share this function. In a Worker, `aliveUs` is the time of its last heartbeat. */
  readonly wake: { (): void; aliveUs?: number } = () => {
    this.isWoken = true;
    this.#resume?.();
  };

  addWait(name: string, ms: number): void {
    this.waitedMs ??= new Map();
    this.waitedMs.set(name, (this.waitedMs.get(name) ?? 0) + Math.max(ms, 0));
  }

  /** Waits for `wake`, but no longer than `ms`. */
  async pause(timer: Timer, ms?: number): Promise<void> {
    if (!this.isWoken) {
      const { promise, resolve } = withResolvers<void>();
      this.#resume = resolve;
      const cancel = ms === undefined ? undefined : timer.after(ms, resolve);
      await promise;
      cancel?.();
    }
    this.isWoken = false;
  }
}

export class WaitQueues {
  readonly #queues = new Map<string, WaitQueue>();
  /** Number of waiters in all queues. */
  size = 0;

  /** Returns the head of one of the waiter's queues, if that came earlier. */
  ahead({ names, arrival }: Waiter): Waiter | undefined {
    return names.map((name) => this.first(name)).find((head) => head && head.arrival < arrival);
  }

  first(name: string): Waiter | undefined {
    return this.#queues.get(name)?.waiters.first;
  }

  /** Moves a waiter to its position in a queue. */
  join(waiter: Waiter, name: string): WaitQueue {
    if (waiter.queue?.name === name) return waiter.queue;
    this.leave(waiter);
    const queue = this.#queues.get(name) ?? { name, waiters: new LinkedList(), denial: undefined };
    let before = queue.waiters.last;
    while (before !== undefined && before.arrival > waiter.arrival) before = before.before;
    queue.waiters.insertAfter(before, waiter);
    this.#queues.set(name, queue);
    this.size += 1;
    waiter.queue = queue;
    return queue;
  }

  /** Keeps a position in the other queues of a list, each for as long as it has waited there. */
  keepPositions(waiter: Waiter, timer: Timer): void {
    this.releasePositions(waiter);
    const others = [...(waiter.waitedMs ?? [])].filter(([name]) => name !== waiter.queue!.name);
    waiter.releases = others.map(([name, ms]) => {
      const placeholder = Object.assign(new Waiter([], waiter.arrival), { wake: waiter.wake });
      this.join(placeholder, name);
      const cancel = timer.after(Math.ceil(ms), () => this.leave(placeholder));
      return () => {
        cancel();
        this.leave(placeholder);
      };
    });
  }

  releasePositions({ releases = [] }: Waiter): void {
    for (const release of releases) release();
  }

  leave(waiter: Waiter): void {
    const { queue, before } = waiter;
    if (queue === undefined) return;
    queue.waiters.remove(waiter);
    waiter.queue = undefined;
    this.size -= 1;
    if (queue.waiters.first === undefined) this.#queues.delete(queue.name);
    else if (before === undefined) queue.waiters.first.wake();
  }

  /** Lets the head of each queue ask again; without names, of all queues. */
  wake(names: Iterable<string> = this.#queues.keys()): void {
    for (const name of names) this.first(name)?.wake();
  }
}
