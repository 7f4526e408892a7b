// The calls that close() waits for. An idle store does not mean that they are over: a list that one server of a Cluster
// has denied must still give back its units on the others.

import { type Resolvers, withResolvers } from "../platform/es2024.ts";
import type { Awaitable } from "../ports/awaitable.ts";
import { MAX_QUEUE_MS, type Timer, waitAtMost } from "../ports/timer.ts";
import { runCall } from "./abort.ts";

/** The time to take units and to give them back. A call never ends if an edge runtime has cancelled its request. */
const MAX_CALL_MS = 2 * MAX_QUEUE_MS;

export class OpenCalls {
  readonly #timer: Timer;
  #count = 0;
  #ended: Resolvers<void> | undefined;

  constructor(timer: Timer) {
    this.#timer = timer;
  }

  /** Counts a call until it has its answer. Use the result in place of the argument. */
  track<Answer>(answer: Awaitable<Answer>): Promise<Answer> {
    const promise = Promise.resolve(answer) as Promise<Answer>;
    if (typeof answer !== "object" || !("then" in answer!)) return promise;
    this.#count += 1;
    return promise.then(this.#leave, this.#fail);
  }

  /** Like runCall(). A call stays open after its signal aborts, because it continues. */
  readonly run: typeof runCall = (name, options, call) =>
    runCall(name, options, () => this.track(call()));

  /** Waits until no call is open. */
  async close(): Promise<void> {
    this.#ended = withResolvers();
    if (this.#count > 0) await waitAtMost(MAX_CALL_MS, this.#timer, this.#ended.promise);
  }

  readonly #leave = <Result>(result: Result): Result => {
    this.#count -= 1;
    if (this.#count === 0) this.#ended?.resolve();
    return result;
  };

  readonly #fail = (error: unknown): never => {
    throw this.#leave(error);
  };
}
