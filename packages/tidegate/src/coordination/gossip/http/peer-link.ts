// Sends messages to one peer, with a short queue, a timeout for each request, and a backoff after a failure.

import type { ClientRequest, IncomingMessage } from "node:http";
import type { Timer } from "../../../ports/timer.ts";
import { outsideRequest } from "../../../runtime/outside-request.ts";
import { systemScheduler } from "../../../runtime/system.ts";
import { NODE_HEADER, UNLISTED } from "./peer-server.ts";

/** The maximum length of the queue. The oldest messages are dropped first, because newer ones repeat their content. */
export const MAX_QUEUE = 8;
/** The maximum number of requests in flight, which also limits the connections to the peer. */
export const MAX_IN_FLIGHT = 4;
/** The timeout of a request, including the time to connect. */
export const TIMEOUT_MS = 2_000;
/** Time without an answer after which `reason` is set. A peer may count as unreachable before the timeout passes. */
export const QUIET_MS = 500;
const BACKOFF_MS_MIN = 100;
const BACKOFF_MS_MAX = 1_000;

/**
 * Why a message did not arrive: too many waited for a slow peer, the peer could not be reached, it rejected the
 * message, the message was too large, or this node is not among the members of the peer.
 */
export type LossReason = "queue" | "unreachable" | "rejected" | "too-large" | "unlisted";

export interface PeerLinkOptions {
  /** Opens a request to the peer, without its body. */
  readonly post: () => ClientRequest;
  readonly timer: Timer;
  /** Called for each message that is dropped. */
  readonly lost: (reason: LossReason) => void;
}

export class PeerLink {
  /** Why the last message did not arrive; undefined if it did. */
  reason: string | undefined;
  /** The value of NODE_HEADER in the last response. */
  name: string | undefined;
  /** Whether the peer rejected the last message because this node is not among its members. */
  isUnlisted = false;
  /**
   * Whether the peer took the last message, is starting, or keeps a connection open without an answer. The kernel
   * accepts connections for a process that is busy or paused, but not for one that has ended.
   */
  isListening = false;
  readonly #options: PeerLinkOptions;
  readonly #queue: Uint8Array[] = [];
  readonly #inFlight = new Set<Promise<void>>();
  /** Failures in a row. */
  #failures = 0;
  /** Cancels the timer that ends the backoff; undefined if there is no backoff. */
  #cancelBackoff: (() => void) | undefined;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
  }

  /** Sends a message. It is dropped during a backoff, if the queue overflows, or if its request times out. */
  send(message: Uint8Array): void {
    if (this.#cancelBackoff !== undefined) {
      this.#options.lost("unreachable");
      return;
    }
    this.#queue.push(message);
    this.#sendQueued();
    if (this.#queue.length <= MAX_QUEUE) return;
    this.#queue.shift();
    this.#options.lost("queue");
  }

  /** Resolves when the queue is empty and no request is in flight. */
  async idle(): Promise<void> {
    while (this.#inFlight.size > 0) await Promise.all(this.#inFlight);
  }

  /** Drops all queued messages, and all later ones. */
  close(): void {
    this.#cancelBackoff?.();
    this.#cancelBackoff = () => undefined;
    this.#dropQueue();
  }

  #sendQueued(): void {
    // After a failure, probe with a single request. A frozen peer would otherwise pile up four connections per retry.
    const max = this.#failures === 0 ? MAX_IN_FLIGHT : 1;
    while (this.#queue.length > 0 && this.#inFlight.size < max) {
      const delivery = this.#deliver(this.#queue.shift()!).then(() => {
        this.#inFlight.delete(delivery);
        this.#sendQueued();
      });
      this.#inFlight.add(delivery);
    }
  }

  async #deliver(message: Uint8Array): Promise<void> {
    const answer = await outsideRequest(() => this.#request(message));
    this.isUnlisted = !(answer instanceof Error) && answer.statusCode === UNLISTED;
    if (answer instanceof Error) {
      this.#fail(answer);
      return;
    }
    this.#failures = 0;
    const { statusCode, statusMessage, headers } = answer;
    this.name = headers[NODE_HEADER] as string | undefined;
    // A 503 without a name comes from a proxy that has no peer behind it.
    this.isListening = statusCode === 204 || (statusCode === 503 && this.name !== undefined);
    if (statusCode === 204) {
      this.reason = undefined;
      return;
    }
    this.reason = clip(`the peer answered with HTTP status ${statusCode}: ${statusMessage}`);
    this.#options.lost(this.isUnlisted ? "unlisted" : "rejected");
  }

  /** Resolves to the answer, or to the reason why there is none. */
  #request(message: Uint8Array): Promise<IncomingMessage | Error> {
    const { post, timer } = this.#options;
    return new Promise((resolve) => {
      const request = post();
      let outcome: IncomingMessage | Error = new Error("the connection was closed");
      let hasTimedOut = false;
      const isConnected = () => request.socket?.connecting === false;
      const silence = (ms: number) =>
        `no ${isConnected() ? "answer" : "connection"} within ${ms} ms`;
      const cancelQuiet = timer.after(QUIET_MS, () => {
        this.reason = silence(QUIET_MS);
        this.isListening = isConnected();
      });
      const cancelTimeout = timer.after(TIMEOUT_MS, () => {
        hasTimedOut = true;
        this.isListening = isConnected();
        // If this process was busy, an answer may have arrived and not be read yet.
        systemScheduler.afterTick(() => request.destroy(new Error(silence(TIMEOUT_MS))));
      });
      request.on("response", (response) => {
        outcome = response;
        response.resume();
      });
      request.on("error", (error) => {
        if (outcome instanceof Error) outcome = error;
        if (!hasTimedOut) this.isListening = false;
      });
      // Wait for "close" even after a response, because only then is the connection free for the next request.
      request.on("close", () => {
        cancelQuiet();
        cancelTimeout();
        resolve(outcome);
      });
      request.end(message);
    });
  }

  /** Drops all queued messages, and starts a backoff. */
  #fail(error: Error): void {
    // A host with several addresses fails with an AggregateError, which has a code but no message.
    this.reason = clip(error.message || (error as NodeJS.ErrnoException).code || error.name);
    this.#options.lost("unreachable");
    this.#dropQueue();
    if (this.#cancelBackoff !== undefined) return;
    const backoffMs = Math.min(BACKOFF_MS_MIN * 2 ** this.#failures, BACKOFF_MS_MAX);
    this.#failures += 1;
    this.#cancelBackoff = this.#options.timer.after(backoffMs, () => {
      this.#cancelBackoff = undefined;
    });
  }

  #dropQueue(): void {
    for (const _ of this.#queue.splice(0)) this.#options.lost("unreachable");
  }
}

/** Shortens text that another machine may have written, for a line of the log. */
function clip(text: string): string {
  return text.length > 200 ? `${text.slice(0, 197)}...` : text;
}
