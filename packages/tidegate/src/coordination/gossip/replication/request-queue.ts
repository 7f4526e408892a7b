// Decides when a node sends its requests in a round. If there is much to exchange, it asks one node after another:
// simultaneous answers would contain the same counts, and make up most of the traffic. If there is little, it asks all
// at once, which spreads counts sooner.

import type { Timer } from "../../../ports/timer.ts";

export interface RequestQueueOptions {
  readonly timer: Timer;
  /** Steady clock, in microseconds. */
  readonly steady: () => number;
  /** How long to wait for an answer before the next request. */
  readonly timeoutMs: number;
  /** The longest wait if answers are slow. More requests would only add to the load. */
  readonly maxTimeoutMs: number;
  readonly send: (address: string) => void;
}

/** The wait is this many times the average answer time. `WEIGHT` is the weight of the latest answer in the average. */
const TIMEOUT_FACTOR = 3;
const WEIGHT = 0.25;

/** Requests are sent one after another if recent messages reached this size. */
export const LARGE_BYTES = 4_096;
/** The remembered message size decays by this factor with each later message. */
const KEPT = 0.9;

export class RequestQueue {
  readonly #options: RequestQueueOptions;
  /** Addresses from which an answer is due, and since when; the oldest first. */
  readonly #due = new Map<string, number>();
  /** Average answer time, in microseconds. */
  #answerUs = 0;
  /** Size of the largest recent message. */
  #bytes = 0;
  #queue: string[] = [];
  /** Wait between two requests in the present round. */
  #waitMs = 0;
  #cancel: (() => void) | undefined;

  constructor(options: RequestQueueOptions) {
    this.#options = options;
  }

  /** Whether a large answer is probably in flight. */
  get isBusy(): boolean {
    if (this.#bytes < LARGE_BYTES) return false;
    const { steady, timeoutMs } = this.#options;
    const now = steady();
    const timeoutUs = 1_000 * this.#extend(timeoutMs);
    for (const since of this.#due.values()) if (now - since < timeoutUs) return true;
    return false;
  }

  /**
   * Starts a round with requests to these nodes, in order. Even without answers, the last one is sent before the round
   * ends. Requests that remain from the round before are dropped.
   */
  start(addresses: readonly string[], roundMs: number): void {
    this.stop();
    this.#queue = [...addresses];
    this.#waitMs = Math.min(this.#options.timeoutMs, roundMs / addresses.length);
    this.sendNext();
  }

  /** Adds requests to the present round. */
  add(addresses: readonly string[]): void {
    this.#queue = [...new Set([...this.#queue, ...addresses])];
    this.sendNext();
  }

  /** Records that an answer from an address is due. */
  expectAnswer(address: string): void {
    const { steady, maxTimeoutMs } = this.#options;
    const now = steady();
    this.#due.delete(address);
    this.#due.set(address, now);
    // A late answer still counts for the average time. Remove only those that will probably never come.
    for (const [oldest, since] of this.#due) {
      if (now - since <= 1_000 * maxTimeoutMs) break;
      this.#due.delete(oldest);
    }
  }

  /** Records that a message arrived. */
  recordAnswer(address: string, bytes: number): void {
    this.#bytes = Math.max(bytes, KEPT * this.#bytes);
    const since = this.#due.get(address);
    if (since === undefined) return;
    this.#due.delete(address);
    this.#answerUs += WEIGHT * (this.#options.steady() - since - this.#answerUs);
  }

  /** Sends the next request, unless an answer is in flight: then it waits for that, but not for too long. */
  sendNext(): void {
    while (this.#queue.length > 0 && !this.isBusy) this.#send();
    this.#wait();
  }

  stop(): void {
    this.#queue = [];
    this.#cancel?.();
    this.#cancel = undefined;
  }

  /** Returns a wait that is extended if recent answers were slow. */
  #extend(ms: number): number {
    const slowMs = (TIMEOUT_FACTOR * this.#answerUs) / 1_000;
    return Math.max(ms, Math.min(slowMs, this.#options.maxTimeoutMs));
  }

  #send(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#options.send(this.#queue.shift()!);
  }

  #wait(): void {
    if (this.#queue.length === 0 || this.#cancel !== undefined) return;
    this.#cancel = this.#options.timer.after(this.#extend(this.#waitMs), () => {
      this.#send();
      this.#wait();
    });
  }
}
