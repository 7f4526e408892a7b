// Keeps the messages of one socket in order. Each message is checked as soon as it arrives, and the checks may finish
// in any order. An allowed message reaches its handler only after all earlier ones have been delivered or denied.

import { ManualExchange, type RequestOutcome } from "../exchange.ts";
import type { Denied, Verdict } from "./call-guard.ts";

/** Maximum number of messages of one socket that wait for a decision, their turn or the end of their handler. */
const MAX_OPEN_MESSAGES = 10_000;
/** Maximum size of the messages that wait behind the first. The server's own setting bounds a single message. */
const MAX_QUEUED_BYTES = 32 * 2 ** 20;
/** The assumed size of a property in memory, without its name and its contents. */
const BYTES_PER_PROPERTY = 8;

interface QueuedMessage {
  readonly bytes: number;
  /** Set once the message is allowed. */
  deliver?: () => void;
}

/** The steps for one message. Its `exchange` signals that the message is over, which releases a concurrency permit. */
interface InboxSteps<Answer, Result extends RequestOutcome> {
  decide(exchange: ManualExchange<Result>): Promise<Verdict<Answer>> | "proceed";
  /** Calls the handler. If a permit or a refund waits for the exchange, ends it when the handler has finished. */
  deliver(exchange: ManualExchange<Result>): void;
  deny(denied: Denied<Answer>): void;
}

export class Inbox<Result extends RequestOutcome> {
  /** The messages that have not been delivered yet, in the order of their arrival. */
  readonly #queue = new Set<QueuedMessage>();
  #queuedBytes = 0;
  /** The exchanges of the queued messages, and of delivered ones whose permit or refund still waits for the handler. */
  readonly #openExchanges = new Set<ManualExchange<Result>>();
  #hasOverflowed = false;
  readonly #unanswered: Result;

  /** @param unanswered the outcome of a message whose handler has not finished. */
  constructor(unanswered: Result) {
    this.#unanswered = unanswered;
  }

  /**
   * Starts to check a message. Returns false if the inbox has overflowed, and the caller must close the socket. It then
   * rejects all later messages too, because none may follow a dropped one.
   */
  offer<Answer>(data: unknown, steps: InboxSteps<Answer, Result>): boolean {
    if (this.#isFull()) this.#hasOverflowed = true;
    if (this.#hasOverflowed) return false;

    void this.#process(data, steps);
    return true;
  }

  /** Ends the waits of all messages. Their permits are released, each as soon as its handler has ended. */
  close(): void {
    for (const exchange of this.#openExchanges) exchange.end(this.#unanswered);
  }

  #isFull(): boolean {
    return this.#openExchanges.size >= MAX_OPEN_MESSAGES || this.#queuedBytes >= MAX_QUEUED_BYTES;
  }

  async #process<Answer>(
    data: unknown,
    { decide, deliver, deny }: InboxSteps<Answer, Result>,
  ): Promise<void> {
    const exchange = new ManualExchange<Result>();
    this.#openExchanges.add(exchange);
    const message = this.#enqueue(data);

    const verdict = await decide(exchange);
    if (verdict === "proceed") {
      message.deliver = () => {
        deliver(exchange);
        this.#forgetWhenOver(exchange);
      };
    } else {
      this.#dequeue(message);
      this.#openExchanges.delete(exchange);
      exchange.end(this.#unanswered);
      if (verdict !== "gone") deny(verdict);
    }

    this.#deliverInOrder();
  }

  #enqueue(data: unknown): QueuedMessage {
    const waitsBehindAnother = this.#queue.size > 0;
    const message = { bytes: waitsBehindAnother ? estimateSize(data) : 0 };
    this.#queue.add(message);
    this.#queuedBytes += message.bytes;
    return message;
  }

  #dequeue(message: QueuedMessage): void {
    this.#queue.delete(message);
    this.#queuedBytes -= message.bytes;
  }

  /** Delivers the messages at the front of the queue, up to the first one that is still undecided. */
  #deliverInOrder(): void {
    for (const message of this.#queue) {
      if (message.deliver === undefined) return;
      this.#dequeue(message);
      message.deliver();
    }
  }

  #forgetWhenOver(exchange: ManualExchange<Result>): void {
    if (exchange.isWatched) {
      exchange.onceOver(() => this.#openExchanges.delete(exchange));
    } else {
      this.#openExchanges.delete(exchange);
    }
  }
}

/** Estimates the memory of a message, in bytes. It uses no recursion, because the client chooses the depth. */
function estimateSize(data: unknown): number {
  let bytes = 0;

  // The loop also visits the objects that it adds. A set ends cycles, which an earlier middleware may have created.
  const objects = new Set<object>([[data]]);
  for (const object of objects) {
    for (const [name, value] of Object.entries(object)) {
      bytes += BYTES_PER_PROPERTY + name.length;
      if (typeof value === "string") {
        bytes += value.length;
      } else if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) {
        bytes += value.byteLength;
      } else if (value instanceof Blob) {
        bytes += value.size;
      } else if (typeof value === "object" && value !== null) {
        objects.add(value);
      }
    }
  }
  return bytes;
}
