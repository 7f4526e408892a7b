// Counts the work that the Redis store has not answered yet, to detect overload and idleness. A *command* is a check or
// another request of the limiter. A *call* takes a batch of commands to Redis.

import { IS_WORKER } from "../../platform/node-module.ts";

/** One process makes fewer commands in a second, and this many take tens of megabytes. */
const MAX_COMMANDS = 100_000;
/** A call takes about a kilobyte. In a Cluster, each command may need a call of its own. */
const MAX_CALLS = 10_000;

export class InFlight {
  /** Commands without an answer, including those that have not been sent yet. */
  commands = 0;
  /** Only a number, because a Set of the calls would keep answered ones alive through collections of young garbage. */
  #calls = 0;
  readonly #idleCallbacks: (() => void)[] = [];

  /** Whether no call is in flight. */
  get isIdle(): boolean {
    return this.#calls === 0;
  }

  get isOverloaded(): boolean {
    const isFull = this.commands >= MAX_COMMANDS || this.#calls >= MAX_CALLS;
    // A Cloudflare Worker drops the calls of a request that has ended, so they would count as in flight for ever.
    return isFull && !IS_WORKER;
  }

  addCommands(count: number): void {
    this.commands += count;
  }

  beginCall(): void {
    this.#calls += 1;
  }

  endCall(answeredCommands: number): void {
    this.commands -= answeredCommands;
    this.#calls -= 1;
    while (this.isIdle && this.#idleCallbacks.length > 0) {
      this.#idleCallbacks.pop()?.();
    }
  }

  /** Resolves when the last call in flight ends. Call it only while there is one. */
  whenIdle(): Promise<void> {
    return new Promise((resolve) => this.#idleCallbacks.push(resolve));
  }
}
