// Paces the requests with which a node asks its peers for their counts in a round of gossip.
//
// If there is little to exchange, it asks all peers at once, which spreads counts sooner. If there is much, it asks one
// after another: simultaneous answers would contain the same counts, and make up most of the traffic. An answer may be
// lost, so the next request is also sent after a timeout.

import type { Timer } from "../../../ports/timer.ts";
import type { ExpectedAnswers } from "./expected-answers.ts";

export interface RequestQueueOptions {
  readonly timer: Timer;
  /** The answers to all requests of the node, including those that bypass this queue. */
  readonly answers: Pick<ExpectedAnswers, "isLargeOneInFlight" | "timeoutMs">;
  readonly send: (address: string) => void;
}

export class RequestQueue {
  readonly #options: RequestQueueOptions;
  /** The addresses that are still to be asked in this round. */
  #queue: string[] = [];
  /** The round's time, divided among its requests. Even without answers, the last one is then sent before it ends. */
  #msPerRequest = 0;
  #cancelTimeout: (() => void) | undefined;

  constructor(options: RequestQueueOptions) {
    this.#options = options;
  }

  /** Starts a round with requests to these nodes, in order. Requests that remain from the round before are dropped. */
  start(addresses: readonly string[], roundMs: number): void {
    this.stop();
    this.#msPerRequest = roundMs / addresses.length;
    this.#queue = [...addresses];
    this.sendNext();
  }

  /** Adds requests to the present round, except to nodes that are queued already. */
  add(addresses: readonly string[]): void {
    this.#queue = [...new Set([...this.#queue, ...addresses])];
    this.sendNext();
  }

  /** Sends requests until a large answer is in flight. The rest wait for the next call, or else for the timeout. */
  sendNext(): void {
    while (this.#queue.length > 0 && !this.#options.answers.isLargeOneInFlight) {
      this.#sendFirst();
    }
    this.#startTimeout();
  }

  stop(): void {
    this.#queue = [];
    this.#stopTimeout();
  }

  /** The queue must not be empty. */
  #sendFirst(): void {
    this.#stopTimeout();
    const address = this.#queue.shift()!;
    this.#options.send(address);
  }

  #startTimeout(): void {
    if (this.#queue.length === 0 || this.#cancelTimeout !== undefined) return;

    const { timer, answers } = this.#options;
    this.#cancelTimeout = timer.after(answers.timeoutMs(this.#msPerRequest), () => {
      this.#sendFirst();
      this.#startTimeout();
    });
  }

  #stopTimeout(): void {
    this.#cancelTimeout?.();
    this.#cancelTimeout = undefined;
  }
}
