// The messages of one socket. They are decided concurrently, and delivered in the order of their arrival.

import { ManualExchange, type RequestOutcome } from "../exchange.ts";
import type { Denied, Verdict } from "./call-guard.ts";

/** Maximum number of messages of one socket that wait for a decision, their turn or the end of their handler. */
const MAX_OPEN = 10_000;
/** Maximum size of the messages that wait behind the first. The server's own setting bounds a single message. */
const MAX_WAITING_BYTES = 32 * 2 ** 20;

/** A message that waits. `deliver` is set once it is allowed. */
interface WaitingMessage {
  readonly bytes: number;
  deliver?: () => void;
}

/** The steps for one message. */
interface InboxSteps<Answer, Result extends RequestOutcome> {
  decide(exchange: ManualExchange<Result>): Promise<Verdict<Answer>> | "proceed";
  /** Calls the handler, and ends the exchange if it is watched. */
  deliver(exchange: ManualExchange<Result>): void;
  deny(denied: Denied<Answer>): void;
}

export class Inbox<Result extends RequestOutcome> {
  readonly #open = new Set<ManualExchange<Result>>();
  /** Messages in the order of their arrival. */
  readonly #waiting = new Set<WaitingMessage>();
  #waitingBytes = 0;
  #hasOverflowed = false;
  readonly #unanswered: Result;

  /** @param unanswered the outcome of a message whose handler has not finished. */
  constructor(unanswered: Result) {
    this.#unanswered = unanswered;
  }

  /** Whether there is room for a message. If not, close the socket: no later message may follow a dropped one. */
  accepts(): boolean {
    this.#hasOverflowed ||= this.#open.size >= MAX_OPEN || this.#waitingBytes >= MAX_WAITING_BYTES;
    return !this.#hasOverflowed;
  }

  async receive<Answer>(
    data: unknown,
    { decide, deliver, deny }: InboxSteps<Answer, Result>,
  ): Promise<void> {
    const exchange = new ManualExchange<Result>();
    const entry: WaitingMessage = { bytes: this.#waiting.size === 0 ? 0 : estimateSize(data) };
    this.#waitingBytes += entry.bytes;
    this.#open.add(exchange);
    this.#waiting.add(entry);
    const verdict = await decide(exchange);
    if (verdict === "proceed") {
      entry.deliver = () => {
        deliver(exchange);
        if (exchange.isWatched) exchange.onceOver(() => this.#open.delete(exchange));
        else this.#open.delete(exchange);
      };
    } else {
      this.#waiting.delete(entry);
      this.#waitingBytes -= entry.bytes;
      this.#open.delete(exchange);
      exchange.end(this.#unanswered);
      if (verdict !== "gone") deny(verdict);
    }
    for (const first of this.#waiting) {
      if (first.deliver === undefined) break;
      this.#waiting.delete(first);
      this.#waitingBytes -= first.bytes;
      first.deliver();
    }
  }

  /** Releases the permits and ends the waits of all messages. */
  close(): void {
    for (const exchange of this.#open) exchange.end(this.#unanswered);
  }
}

/** Estimates the memory of a message, in bytes. Without recursion, because the client chooses the depth. */
function estimateSize(data: unknown): number {
  let bytes = 0;
  // A set, because an earlier middleware may have added an object with cycles.
  const objects = new Set<object>([[data]]);
  for (const object of objects) {
    for (const [name, value] of Object.entries(object)) {
      bytes += 8 + name.length;
      if (typeof value === "string") bytes += value.length;
      else if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) bytes += value.byteLength;
      else if (value instanceof Blob) bytes += value.size;
      else if (typeof value === "object" && value !== null) objects.add(value);
    }
  }
  return bytes;
}
