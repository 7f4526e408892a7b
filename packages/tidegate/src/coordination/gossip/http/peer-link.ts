// Sends gossip messages to one peer, each as an HTTP request. It has a short queue, a timeout for each request, and a
// backoff after a failure. A message is never sent again, because later ones repeat its content. The link reports
// the events of its requests to a PeerHealth, which concludes whether the peer is down, slow, or of another cluster.

import type { ClientRequest, IncomingMessage } from "node:http";
import type { Timer } from "../../../ports/timer.ts";
import { outsideRequest } from "../../../runtime/outside-request.ts";
import { systemScheduler } from "../../../runtime/system.ts";
import { PeerHealth } from "./peer-health.ts";
import { STATUS } from "./protocol.ts";

/** The maximum length of the queue. The oldest messages are dropped first, because newer ones repeat their content. */
export const MAX_QUEUE = 8;
/** The maximum number of requests in flight, which also limits the connections to the peer. */
export const MAX_IN_FLIGHT = 4;
/** The timeout of a request, including the time to connect. */
export const TIMEOUT_MS = 2_000;
/** Gossip may report a peer as unreachable before TIMEOUT_MS. To explain why, a delay this long is recorded. */
export const QUIET_MS = 500;

/** The backoff doubles with each failure in a row. */
const MIN_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 1_000;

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
  readonly health = new PeerHealth();
  readonly #options: PeerLinkOptions;
  readonly #queue: Uint8Array[] = [];
  readonly #inFlight = new Set<Promise<void>>();
  #failuresInRow = 0;
  /** Cancels the timer that ends the backoff; undefined if there is no backoff. */
  #cancelBackoff: (() => void) | undefined;
  #isClosed = false;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
  }

  /** Sends a message. It is dropped during a backoff, if the queue overflows, or if its request times out. */
  send(message: Uint8Array): void {
    if (this.#isClosedOrBackingOff()) {
      this.#options.lost("unreachable");
      return;
    }

    this.#queue.push(message);
    this.#sendQueued();
    if (this.#queue.length > MAX_QUEUE) {
      this.#queue.shift();
      this.#options.lost("queue");
    }
  }

  /** Resolves when the queue is empty and no request is in flight. */
  async idle(): Promise<void> {
    // Each request that ends starts the next queued one.
    while (this.#inFlight.size > 0) {
      await Promise.all(this.#inFlight);
    }
  }

  /** Drops all queued messages, and all later ones. */
  close(): void {
    this.#cancelBackoff?.();
    this.#cancelBackoff = undefined;
    this.#isClosed = true;
    this.#dropQueue();
  }

  #isClosedOrBackingOff(): boolean {
    return this.#isClosed || this.#cancelBackoff !== undefined;
  }

  #sendQueued(): void {
    // After a failure, probe with a single request. A frozen peer would otherwise pile up four connections per retry.
    const maxInFlight = this.#failuresInRow === 0 ? MAX_IN_FLIGHT : 1;
    while (this.#queue.length > 0 && this.#inFlight.size < maxInFlight) {
      const message = this.#queue.shift()!;
      const delivery = this.#deliver(message).then(() => {
        this.#inFlight.delete(delivery);
        this.#sendQueued();
      });
      this.#inFlight.add(delivery);
    }
  }

  async #deliver(message: Uint8Array): Promise<void> {
    const outcome = await outsideRequest(() => this.#request(message));
    if (outcome instanceof Error) {
      this.#handleFailure(outcome);
    } else {
      this.#handleResponse(outcome);
    }
  }

  #handleResponse(response: IncomingMessage): void {
    this.#failuresInRow = 0;
    this.health.recordResponse(response);

    if (response.statusCode !== STATUS.received) {
      this.#options.lost(this.health.isUnlisted ? "unlisted" : "rejected");
    }
  }

  /** Resolves to the answer, or to the reason why there is none. */
  #request(message: Uint8Array): Promise<IncomingMessage | Error> {
    const { post, timer } = this.#options;
    return new Promise((resolve) => {
      const request = post();
      let outcome: IncomingMessage | Error = new Error("the connection was closed");
      let hasTimedOut = false;

      const cancelQuiet = timer.after(QUIET_MS, () => {
        this.health.recordDelay(describeSilence(request, QUIET_MS));
        this.health.recordConnection({ isOpen: isConnected(request) });
      });
      const cancelTimeout = timer.after(TIMEOUT_MS, () => {
        hasTimedOut = true;
        this.health.recordConnection({ isOpen: isConnected(request) });
        // If this process was busy, an answer may have arrived and not be read yet.
        systemScheduler.afterTick(() => {
          request.destroy(new Error(describeSilence(request, TIMEOUT_MS)));
        });
      });

      request.on("response", (response) => {
        outcome = response;
        response.resume();
      });
      request.on("error", (error) => {
        // An error after the response does not undo the delivery.
        if (outcome instanceof Error) outcome = error;
        // After a timeout, the error is our own, and proves nothing about the peer.
        if (!hasTimedOut) this.health.recordConnection({ isOpen: false });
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
  #handleFailure(error: Error): void {
    this.health.recordFailure(error);
    this.#options.lost("unreachable");
    this.#dropQueue();

    // Several requests in flight may fail together. They count as one failure.
    if (this.#isClosedOrBackingOff()) return;
    const backoffMs = Math.min(MIN_BACKOFF_MS * 2 ** this.#failuresInRow, MAX_BACKOFF_MS);
    this.#failuresInRow += 1;
    this.#cancelBackoff = this.#options.timer.after(backoffMs, () => {
      this.#cancelBackoff = undefined;
    });
  }

  #dropQueue(): void {
    const dropped = this.#queue.length;
    this.#queue.length = 0;
    for (let count = 0; count < dropped; count += 1) {
      this.#options.lost("unreachable");
    }
  }
}

function isConnected(request: ClientRequest): boolean {
  return request.socket?.connecting === false;
}

function describeSilence(request: ClientRequest, ms: number): string {
  return `no ${isConnected(request) ? "answer" : "connection"} within ${ms} ms`;
}
