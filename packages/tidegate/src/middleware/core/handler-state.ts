// A handler does not stop when its client disconnects. Its request must keep the concurrency permit until it ends, or
// else clients that time out and retry would start any number of handlers.

/** Whether the application's handler of one request is running. */
export class HandlerState {
  #isRunning = false;
  #onEnd: (() => void) | undefined;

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
    if (this.#isRunning) {
      this.#onEnd = listener;
    } else {
      listener();
    }
  }
}
