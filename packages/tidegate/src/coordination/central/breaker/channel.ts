// The way of a call to a server: through the server's queue, under a timeout, with its result reported to a circuit
// breaker. A caller waits for most calls, and these have the circuit's timeout. Nobody waits for a background call,
// such as a payment of "hybrid", so it has the longest timeout: a late answer still serves later requests.

import { MAX_TIMEOUT_MS } from "../../../policy/policy-settings.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import { CallQueue, type CallQueueOptions, type QueuedKind } from "../queue/call-queue.ts";
import type { Breaker, Timing } from "../queue/cohort-context.ts";
import { Timeout } from "../queue/timeout.ts";

export interface ChannelOptions
  extends Timing,
    Pick<CallQueueOptions, "maxQueueMs" | "queues" | "awaitsCredit"> {
  readonly store: StoreConnection;
  readonly telemetry: InternalTelemetry | undefined;
  /** Returns the shortest timeout of all calls to the store. Default: the timeout of the circuit. */
  readonly shortestTimeoutMs?: () => number;
}

/** The circuit breaker that owns a channel. */
interface ChannelCircuit extends Breaker {
  readonly timeoutMs: number;
  /** Whether the circuit is open for background calls too. */
  readonly isUnreachable: boolean;
}

export class Channel {
  readonly #circuit: ChannelCircuit;
  readonly #options: ChannelOptions;
  #queue: CallQueue;
  #requestTimeout: Timeout;
  /** Created with the first background call. */
  #backgroundTimeout: Timeout | undefined;

  /** @param queue the queue of the server, if another of its circuits has already created one. */
  constructor(circuit: ChannelCircuit, options: ChannelOptions, queue: CallQueue | undefined) {
    this.#circuit = circuit;
    this.#options = options;
    this.#queue = queue ?? this.#createQueue();
    this.#requestTimeout = this.#createRequestTimeout();
  }

  /** All circuits of a server share this queue, because the load of one delays the calls of the others. */
  get queue(): CallQueue {
    return this.#queue;
  }

  get timeout(): Timeout {
    return this.#requestTimeout;
  }

  /** Sends a call that a caller waits for. The arguments are those of CallQueue.add(). */
  send<Request, Answer>(
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
    maxQueueMs?: number,
  ): Promise<Answer> {
    return this.#queue.add(this.#requestTimeout, kind, request, weight, maxQueueMs);
  }

  sendInBackground<Request, Answer>(
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
  ): Promise<Answer> {
    this.#backgroundTimeout ??= this.#createBackgroundTimeout();
    return this.#queue.add(this.#backgroundTimeout, kind, request, weight);
  }

  /** Separates the next request from all earlier ones, so that they share neither a timer nor a queue. */
  separate(): void {
    this.replaceQueue(this.#createQueue());
    this.#backgroundTimeout = undefined;
  }

  /**
   * Sends later calls through another queue, which the circuit then resumes when it closes. The timeout of requests is
   * renewed, since it reads the queue's load. A background timeout stays with the load that it was created for.
   */
  replaceQueue(queue: CallQueue): void {
    this.#queue = queue;
    this.#requestTimeout = this.#createRequestTimeout();
  }

  #createQueue(): CallQueue {
    const { shortestTimeoutMs = () => this.#circuit.timeoutMs, telemetry } = this.#options;
    return new CallQueue({ ...this.#options, shortestTimeoutMs, shed: () => telemetry?.shed?.() });
  }

  #createRequestTimeout(): Timeout {
    const circuit = this.#circuit;
    return new Timeout(circuit.timeoutMs, { ...this.#options, load: this.#queue }, circuit);
  }

  #createBackgroundTimeout(): Timeout {
    const breaker = createBackgroundBreaker(this.#circuit, this.#options.clock);
    return new Timeout(MAX_TIMEOUT_MS, { ...this.#options, load: this.#queue }, breaker);
  }
}

/**
 * Passes the results of background calls on to a circuit. The circuit protects requests, so an answer counts as a
 * success only if it would have been in time for a request.
 */
function createBackgroundBreaker(circuit: ChannelCircuit, clock: Clock): Breaker {
  const { diagnosis } = circuit;
  return {
    get generation() {
      return circuit.generation;
    },
    get isOpen() {
      return circuit.isUnreachable;
    },
    diagnosis: {
      recordError: (error) => diagnosis.recordError(error),
      recordLateError: (error) => diagnosis.recordLateError(error),
      // This answer has missed even the longest timeout, so it does not show that a longer one would help.
      recordLateAnswer() {},
    },
    countSuccess(generation, sentAt) {
      const isLateForRequests = clock.now() - sentAt > 1_000 * circuit.timeoutMs;
      if (isLateForRequests) diagnosis.recordLateAnswer(sentAt);
      else circuit.countSuccess(generation, sentAt);
    },
    countFailure: (generation, reason) => circuit.countFailure(generation, reason),
    trip: (reason) => circuit.trip(reason),
  };
}
