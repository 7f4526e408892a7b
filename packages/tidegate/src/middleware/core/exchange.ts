// An exchange is one request with its response, whatever the framework. A middleware must see its end: a waiting
// request then leaves its queue, a running one releases its concurrency permit, and a refund is decided.

import { HandlerState } from "./handler-state.ts";

export interface Exchange {
  /** The second argument for the application's `refundWhen`. If it is absent, that is the framework's response. */
  readonly outcome?: unknown;
  /** Whether the client disconnected before the response was sent. */
  abandoned(): boolean;
  /**
   * Calls `listener` once, when the response has been sent or the connection has closed; at once if that has happened
   * already. Returns a function that cancels the call.
   */
  onceOver(listener: () => void): () => void;
  /** Returns the state of the handler, which may outlast a disconnect. Call it once, before the handler starts. */
  watchHandler(): HandlerState;
}

/** How a request ended. */
export interface RequestOutcome {
  /** Whether the answer was complete. False if the client disconnected first. */
  readonly sent: boolean;
}

/** An exchange that the middleware ends itself, for frameworks without a response object of Node. */
export class ManualExchange<Result extends RequestOutcome = RequestOutcome> implements Exchange {
  /** Undefined until the exchange is over. */
  outcome: Result | undefined;
  /** The middleware starts and ends it too. Otherwise, a disconnect releases the permit at once. */
  readonly handler = new HandlerState();
  /** Created on demand, because most exchanges have no listener. */
  #listeners: Set<() => void> | undefined;

  /** Whether a permit, a refund or a slot in a queue waits for the end. */
  get isWatched(): boolean {
    return (this.#listeners?.size ?? 0) > 0;
  }

  abandoned(): boolean {
    return this.outcome?.sent === false;
  }

  onceOver(listener: () => void): () => void {
    if (this.outcome === undefined) {
      this.#listeners ??= new Set();
      this.#listeners.add(listener);
    } else {
      listener();
    }
    return () => this.#listeners?.delete(listener);
  }

  watchHandler(): HandlerState {
    return this.handler;
  }

  /** Only the first call has an effect. */
  end(outcome: Result): void {
    if (this.outcome !== undefined) return;

    this.outcome = outcome;
    for (const listener of this.#listeners ?? []) listener();
    this.#listeners = undefined;
  }
}
