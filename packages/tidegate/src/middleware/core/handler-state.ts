// A handler does not stop when its client disconnects. Its request must keep the concurrency permit until it ends, or
// else clients that time out and retry would start any number of handlers.

/** Whether the application's handler of one request is running. */
export class HandlerState {
  #isRunning = false;
  #onEnd: (() => void) | undefined;
  readonly #beforeWait: (() => void) | undefined;

  /** @param beforeWait runs when somebody begins to wait for the end, which happens only after a disconnect. */
  constructor(beforeWait?: () => void) {
    this.#beforeWait = beforeWait;
  }

  start(): void {
    this.#isRunning = true;
  }

  /** Safe to repeat, and to call without start(). */
  end(): void {
    const listener = this.#onEnd;
    this.#isRunning = false;
    this.#onEnd = undefined;
    listener?.();
  }

  /** Calls `listener` when the handler ends; at once if it is not running. There can be only one listener. */
  onceEnded(listener: () => void): void {
    // This call may find that the handler has ended.
    if (this.#isRunning) this.#beforeWait?.();
    if (this.#isRunning) {
      this.#onEnd = listener;
    } else {
      listener();
    }
  }
}
