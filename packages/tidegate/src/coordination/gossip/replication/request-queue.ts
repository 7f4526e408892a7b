// Paces the requests with which a node asks its peers for their counts in a round of gossip.
//
// If there is little to exchange, it asks all peers at once, which spreads counts sooner. If there is much, it asks one
// after another: simultaneous answers would contain the same counts, and make up most of the traffic. An answer may be
// lost, so the next request is also sent after a timeout.

import type { Timer } from "../../../ports/timer.ts";

export interface RequestQueueOptions {
  readonly timer: Timer;
  /** The steady clock, in microseconds. */
  readonly steady: () => number;
  /** How long to wait for an answer before the next request. */
  readonly timeoutMs: number;
  /** If answers are slow, more requests would only add to the load. So the timeout then grows, up to this one. */
  readonly maxTimeoutMs: number;
  /** Sends a request. The next one waits for its answer only if this calls `expectAnswer()`. */
  readonly send: (address: string) => void;
}

/** Requests are sent one after another if recent answers reached this size. */
export const LARGE_ANSWER_BYTES = 4_096;
/** The remembered size decays by this factor with each later answer. */
const SIZE_DECAY = 0.9;

/** The timeout grows to this many times the average answer time. */
const TIMEOUT_IN_ANSWER_TIMES = 3;
/** The weight of the latest answer in that average. */
const LATEST_WEIGHT = 0.25;

export class RequestQueue {
  readonly #options: RequestQueueOptions;
  /** The addresses that are still to be asked in this round. */
  #queue: string[] = [];
  #timeoutInThisRoundMs = 0;
  #cancelTimeout: (() => void) | undefined;

  /** Since when an answer from each address is expected, the oldest first. */
  readonly #expectedSince = new Map<string, number>();
  #averageAnswerUs = 0;
  #recentLargestAnswerBytes = 0;

  constructor(options: RequestQueueOptions) {
    this.#options = options;
  }

  /** Starts a round with requests to these nodes, in order. Requests that remain from the round before are dropped. */
  start(addresses: readonly string[], roundMs: number): void {
    this.stop();
    this.#queue = [...addresses];
    // Even without answers, the last request should be sent before the round ends.
    this.#timeoutInThisRoundMs = Math.min(this.#options.timeoutMs, roundMs / addresses.length);
    this.sendNext();
  }

  /** Adds requests to the present round, except to nodes that are queued already. */
  add(addresses: readonly string[]): void {
    this.#queue = [...new Set([...this.#queue, ...addresses])];
    this.sendNext();
  }

  /** Sends queued requests until a large answer is in flight. Call it again when an answer has been handled. */
  sendNext(): void {
    while (this.#queue.length > 0 && !this.isBusy) {
      this.#sendFirst();
    }
    this.#startTimeout();
  }

  stop(): void {
    this.#queue = [];
    this.#stopTimeout();
  }

  /** Whether a large answer is probably in flight. */
  get isBusy(): boolean {
    if (this.#recentLargestAnswerBytes < LARGE_ANSWER_BYTES) return false;

    const now = this.#options.steady();
    const timeoutUs = 1_000 * this.#extendIfSlow(this.#options.timeoutMs);
    for (const since of this.#expectedSince.values()) {
      if (now - since < timeoutUs) return true;
    }
    return false;
  }

  expectAnswer(address: string): void {
    const { steady, maxTimeoutMs } = this.#options;
    const now = steady();
    // Delete first, so that the entry moves to the end of the map.
    this.#expectedSince.delete(address);
    this.#expectedSince.set(address, now);

    // A late answer still counts for the average time. Remove only those that will probably never come.
    for (const [oldest, since] of this.#expectedSince) {
      if (now - since <= 1_000 * maxTimeoutMs) break;
      this.#expectedSince.delete(oldest);
    }
  }

  recordAnswer(address: string, bytes: number): void {
    this.#recentLargestAnswerBytes = Math.max(bytes, SIZE_DECAY * this.#recentLargestAnswerBytes);

    const since = this.#expectedSince.get(address);
    if (since === undefined) return;
    this.#expectedSince.delete(address);

    const answerUs = this.#options.steady() - since;
    this.#averageAnswerUs += LATEST_WEIGHT * (answerUs - this.#averageAnswerUs);
  }

  /** The queue must not be empty. */
  #sendFirst(): void {
    this.#stopTimeout();
    const address = this.#queue.shift()!;
    this.#options.send(address);
  }

  #startTimeout(): void {
    if (this.#queue.length === 0 || this.#cancelTimeout !== undefined) return;

    const timeoutMs = this.#extendIfSlow(this.#timeoutInThisRoundMs);
    this.#cancelTimeout = this.#options.timer.after(timeoutMs, () => {
      this.#sendFirst();
      this.#startTimeout();
    });
  }

  #stopTimeout(): void {
    this.#cancelTimeout?.();
    this.#cancelTimeout = undefined;
  }

  #extendIfSlow(timeoutMs: number): number {
    const slowMs = (TIMEOUT_IN_ANSWER_TIMES * this.#averageAnswerUs) / 1_000;
    return Math.max(timeoutMs, Math.min(slowMs, this.#options.maxTimeoutMs));
  }
}
