// One batch of calls, and its way through the endpoints of the service. It tries them in order, within one timeout, but
// moves on only if it is certain that the calls were not carried out. Otherwise their units could be charged twice.
// A batch without calls is a ping. It always moves on, and has the whole timeout for each endpoint.

import { type CallQueue, PendingCall, Timeout, type Timing } from "tidegate/internal";
import { messageOf } from "tidegate/internal/platform";
import type { Mirror } from "../fallback/mirror.ts";
import { type BatchReply, MAX_BYTES, MAX_CALLS } from "../protocol.ts";
import { CONNECT_MS, type Endpoint, NotExecutedError } from "./endpoint.ts";
import { type CallSender, UnavailableError } from "./unavailable-error.ts";

/** The parts of a client that all its batches share. */
export interface BatchContext {
  /** The client's copy of the policies, which each reply may update. */
  readonly mirror: Mirror;
  readonly timing: Timing;
  /** The queue in front of the batches. Its `busyAnswers` counts the calls that were answered at full load. */
  readonly queue: CallQueue;
}

export interface Route {
  readonly endpoints: readonly Endpoint[];
  readonly timeoutMs: number;
  readonly context: BatchContext;
  /** Returns a way to send further calls to only some endpoints. */
  reroute(endpoints: readonly Endpoint[], timeoutMs: number): CallSender;
}

export class Batch {
  readonly #route: Route;
  /** In JSON. */
  readonly #calls: string[] = [];
  #requestCount = 0;
  #bytes = 0;
  #lastRequest: Promise<BatchReply> | undefined;

  constructor(route: Route) {
    this.#route = route;
  }

  /** The last HTTP request, which goes on after the timeout. Undefined if no endpoint was available. */
  get lastRequest(): Promise<BatchReply> | undefined {
    return this.#lastRequest;
  }

  hasRoom(requestCount: number, bytes: number): boolean {
    return this.#requestCount + requestCount <= MAX_CALLS && this.#bytes + bytes <= MAX_BYTES;
  }

  /** Adds a call, and returns the index of its answer in the reply. */
  add(json: string, requestCount: number, bytes: number): number {
    this.#calls.push(json);
    this.#requestCount += requestCount;
    this.#bytes += bytes;
    return this.#calls.length - 1;
  }

  /** @throws UnavailableError if no endpoint answers in time. */
  async send(): Promise<BatchReply> {
    const { endpoints, timeoutMs, context } = this.#route;
    const { clock } = context.timing;
    const answersBefore = context.queue.busyAnswers;
    const reasons: string[] = [];
    let spentMs = 0;

    for (const [index, endpoint] of endpoints.entries()) {
      // The first batch for an endpoint must also open a connection.
      const allowedMs = endpoint.isNew ? Math.max(timeoutMs, CONNECT_MS) : timeoutMs;
      if (spentMs >= allowedMs) break;

      const { generation, reason } = endpoint.circuit;
      const areAllDown = endpoints.every(({ circuit }) => circuit.isOpen);
      if (!endpoint.admitBatch({ areAllDown })) {
        reasons.push(`${endpoint.url}: ${reason}`);
        continue;
      }

      const startedUs = clock.now();
      try {
        const reply = await this.#post(endpoint, allowedMs - spentMs);
        endpoint.succeeded(generation);
        return reply;
      } catch (error) {
        if (!this.#isOnlyBusy(error, answersBefore)) endpoint.failed(generation, messageOf(error));
        reasons.push(`${endpoint.url}: ${messageOf(error)}`);

        const isPing = this.#calls.length === 0;
        if (isPing) continue;

        spentMs += Math.max(Math.ceil((clock.now() - startedUs) / 1_000), 0);
        if (!(error instanceof NotExecutedError)) {
          throw new UnavailableError(reasons, this.#untriedAfter(index, timeoutMs - spentMs));
        }
      }
    }
    throw new UnavailableError(reasons);
  }

  /** If other calls were answered while this batch waited, the service is slow but up. Its circuit must stay closed. */
  #isOnlyBusy(error: unknown, answersBefore: number): boolean {
    if (error instanceof NotExecutedError) return false;
    return this.#route.context.queue.busyAnswers !== answersBefore;
  }

  /** Returns a way to ask the remaining endpoints, in the time that is left. */
  #untriedAfter(index: number, restMs: number): CallSender | undefined {
    if (restMs <= 0) return undefined;
    return this.#route.reroute(this.#route.endpoints.slice(index + 1), restMs);
  }

  #post(endpoint: Endpoint, timeoutMs: number): Promise<BatchReply> {
    const { mirror, timing } = this.#route.context;
    const timeout = new Timeout(timeoutMs, { ...timing, store: NO_EXTRA_TIME });

    this.#lastRequest = endpoint.post(this.#calls, mirror.version).then((reply) => {
      // The settlement of a reservation must return to the endpoint that has granted it.
      if (endpoint !== this.#route.endpoints[0]) {
        for (const answer of reply.answers) answer.url = endpoint.url;
      }
      if (reply.catalog !== undefined) mirror.update(reply.catalog);
      return reply;
    });
    return new PendingCall(timeout, RETHROW, this).wait(this.#lastRequest);
  }
}

/** The library's Timeout waits longer while a store connects. Here, send() has already allowed for that. */
const NO_EXTRA_TIME = { connecting: () => undefined };

/** Makes a PendingCall reject at its timeout, instead of falling back. */
const RETHROW = {
  fallback(_batch: Batch, error: Error): BatchReply {
    throw error;
  },
};
