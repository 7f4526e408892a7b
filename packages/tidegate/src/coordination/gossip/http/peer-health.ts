// What the latest gossip requests to one peer have shown about it: whether it is down, slow, or of another cluster.
// Several requests may be in flight, and the latest event of any of them counts.

import type { IncomingMessage } from "node:http";
import { NODE_HEADER, STATUS } from "./protocol.ts";

const MAX_REASON_LENGTH = 200;

export class PeerHealth {
  #reason: string | undefined;
  #name: string | undefined;
  #isUnlisted = false;
  #isListening = false;

  /** Why the last message did not arrive; undefined if it did. */
  get reason(): string | undefined {
    return this.#reason;
  }

  /** The name of the peer's process, from its last response. */
  get name(): string | undefined {
    return this.#name;
  }

  /** Whether the peer rejected the last message because this node is not among its members. */
  get isUnlisted(): boolean {
    return this.#isUnlisted;
  }

  /**
   * Whether the peer took the last message, is starting, or keeps a connection open without an answer. The kernel
   * accepts connections for a process that is busy or paused, but not for one that has ended.
   */
  get isListening(): boolean {
    return this.#isListening;
  }

  /** Records the state of the connection of a request that has not ended yet. */
  recordConnection({ isOpen }: { isOpen: boolean }): void {
    this.#isListening = isOpen;
  }

  /** Records why a request is still without a response. */
  recordDelay(reason: string): void {
    this.#reason = reason;
  }

  /** Records a request that has ended with a response. */
  recordResponse({ statusCode, statusMessage, headers }: IncomingMessage): void {
    this.#name = headers[NODE_HEADER] as string | undefined;
    this.#isUnlisted = statusCode === STATUS.unlisted;

    const isReceived = statusCode === STATUS.received;
    // Without a name, this status comes from a proxy that has no peer behind it.
    const isStarting = statusCode === STATUS.unavailable && this.#name !== undefined;
    this.#isListening = isReceived || isStarting;

    this.#reason = isReceived
      ? undefined
      : clip(`the peer answered with HTTP status ${statusCode}: ${statusMessage}`);
  }

  /** Records a request that has ended without a response. */
  recordFailure(error: NodeJS.ErrnoException): void {
    this.#isUnlisted = false;
    // A host with several addresses fails with an AggregateError, which has a code but no message.
    this.#reason = clip(error.message || error.code || error.name);
  }
}

/** Shortens text that another machine may have written, for a line of the log. */
function clip(text: string): string {
  if (text.length <= MAX_REASON_LENGTH) return text;
  return `${text.slice(0, MAX_REASON_LENGTH - "...".length)}...`;
}
