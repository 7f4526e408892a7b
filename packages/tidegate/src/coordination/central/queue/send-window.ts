// Bounds the calls that are in flight to one server, like the congestion window of TCP. Calls are counted by weight:
// their work for the store, as a number of plain checks.

/** The smallest window, which applies up to a timeout of 50 ms. Redis needs a few milliseconds for it. */
const MIN_WINDOW = 500;
const MAX_WINDOW = 2_500;
/** A distant store needs more calls in flight for the same rate, and its callers have longer timeouts. */
const WINDOW_PER_TIMEOUT_MS = 10;
/** From this weight on, calls queue in the store itself. With less in flight, a late answer means a slow store. */
const BUSY_WEIGHT = 100;

export interface SendWindowOptions {
  /** Returns the shortest timeout of all calls to the store. Calls with longer ones must not make these late. */
  shortestTimeoutMs(): number;
  /** Whether the coordination "hybrid" is waiting for the store to report the number of nodes. */
  readonly awaitsCredit?: (() => boolean) | undefined;
}

export class SendWindow {
  readonly #options: SendWindowOptions;
  #inFlight = 0;
  /** The weight of all calls so far. */
  #sent = 0;
  #hasFailedSinceAnswer = false;

  constructor(options: SendWindowOptions) {
    this.#options = options;
  }

  /** The weight of the calls that were sent, and are not over. */
  get inFlight(): number {
    return this.#inFlight;
  }

  get isFull(): boolean {
    // The first comparison is for speed: it spares most calls the computation of the size.
    return this.#inFlight >= MIN_WINDOW && this.#inFlight >= this.#size;
  }

  get isHalfFree(): boolean {
    return this.#inFlight <= this.#size / 2;
  }

  /**
   * Whether the store was busy when it answered a call. Earlier calls that are still in flight do not count, because
   * the network may have lost them, and a background call takes a second to time out.
   * @param sentBefore the result of add() for that call.
   */
  keepsStoreBusy(sentBefore: number): boolean {
    return this.#inFlight >= BUSY_WEIGHT && this.#sent - sentBefore >= BUSY_WEIGHT;
  }

  /** The weight in flight up to which waiting calls are sent. After a failure, only one at a time is put at risk. */
  get refillLimit(): number {
    return this.#hasFailedSinceAnswer ? 1 : this.#size;
  }

  get #size(): number {
    // The call that counts the nodes waits behind the calls of all nodes. Larger windows would make it late each time.
    if (this.#options.awaitsCredit?.()) return MIN_WINDOW;

    const scaled = WINDOW_PER_TIMEOUT_MS * this.#options.shortestTimeoutMs();
    return Math.min(Math.max(scaled, MIN_WINDOW), MAX_WINDOW);
  }

  /** Returns the weight of all earlier calls. */
  add(weight: number): number {
    this.#inFlight += weight;
    this.#sent += weight;
    return this.#sent - weight;
  }

  remove(weight: number): void {
    this.#inFlight -= weight;
  }

  recordAnswer(): void {
    this.#hasFailedSinceAnswer = false;
  }

  recordFailure(): void {
    this.#hasFailedSinceAnswer = true;
  }
}
