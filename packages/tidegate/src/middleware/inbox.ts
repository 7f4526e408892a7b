// The messages of one socket. They are decided concurrently, and delivered in the order of their arrival.

import type { Admission, Refused } from "./admission.ts";
import { ManualExchange, type Outcome } from "./exchange.ts";

/** Maximum number of messages of one socket that wait for a decision, their turn or the end of their handler. */
const MAX_OPEN = 10_000;

/** The steps for one message. */
interface Steps<Answer, Result extends Outcome> {
  admit(exchange: ManualExchange<Result>): Promise<Admission<Answer>> | "proceed";
  /** Calls the handler, and ends the exchange if it is watched. */
  deliver(exchange: ManualExchange<Result>): void;
  refuse(refused: Refused<Answer>): void;
}

export class Inbox<Result extends Outcome> {
  readonly #open = new Set<ManualExchange<Result>>();
  /** Messages in the order of their arrival. `deliver` is set once a message is admitted. */
  readonly #waiting = new Set<{ deliver?: () => void }>();
  readonly #unanswered: Result;

  /** @param unanswered the outcome of a message whose handler has not finished. */
  constructor(unanswered: Result) {
    this.#unanswered = unanswered;
  }

  /** Whether the socket must be closed, to bound its memory. */
  get isFull(): boolean {
    return this.#open.size >= MAX_OPEN;
  }

  async receive<Answer>({ admit, deliver, refuse }: Steps<Answer, Result>): Promise<void> {
    const exchange = new ManualExchange<Result>();
    const place: { deliver?: () => void } = {};
    this.#open.add(exchange);
    this.#waiting.add(place);
    const admission = await admit(exchange);
    if (admission === "proceed") {
      place.deliver = () => {
        deliver(exchange);
        if (exchange.isWatched) exchange.onceOver(() => this.#open.delete(exchange));
        else this.#open.delete(exchange);
      };
    } else {
      this.#waiting.delete(place);
      this.#open.delete(exchange);
      exchange.end(this.#unanswered);
      if (admission !== "gone") refuse(admission);
    }
    for (const first of this.#waiting) {
      if (first.deliver === undefined) break;
      this.#waiting.delete(first);
      first.deliver();
    }
  }

  /** Releases the permits and ends the waits of all messages. */
  close(): void {
    for (const exchange of this.#open) exchange.end(this.#unanswered);
  }
}
