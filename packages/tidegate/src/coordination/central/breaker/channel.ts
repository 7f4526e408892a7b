// The way of a call to a server: through the server's queue, under a timeout, with its result reported to a circuit
// breaker. A caller waits for most calls, and these have the circuit's timeout. Nobody waits for a background call,
// such as a payment of "hybrid", so it has the longest timeout: a late answer still serves later requests.

import { MAX_TIMEOUT_MS } from "../../../policy/policy-settings.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import { CallQueue, type CallQueueOptions, type QueuedKind } from "../queue/call-queue.ts";
import type { ResultCounter, Timing } from "../queue/tick-context.ts";
import { Timeout } from "../queue/timeout.ts";

export interface ChannelOptions
  extends Timing,
    Pick<CallQueueOptions, "maxQueueMs" | "queues" | "awaitsCredit"> {
  readonly store: StoreConnection;
  readonly telemetry: InternalTelemetry | undefined;
  /** Returns the shortest timeout of all calls to the store. Default: the timeout of the circuit. */
  readonly shortestTimeoutMs?: () => number;
}

interface ChannelCircuit extends Required<ResultCounter> {
  readonly timeoutMs: number;
  /** Whether the circuit is open for background calls too. */
  readonly isUnreachable: boolean;
}

export class Channel {
  readonly #circuit: ChannelCircuit;
  readonly #options: ChannelOptions;
  #queue: CallQueue;
  #timeout: Timeout;
  /** Created with the first background call. */
  #backgroundTimeout: Timeout | undefined;

  constructor(circuit: ChannelCircuit, options: ChannelOptions, queue: CallQueue | undefined) {
    this.#circuit = circuit;
    this.#options = options;
    this.#queue = queue ?? this.#createQueue();
    this.#timeout = this.#createTimeout();
  }

  /** All circuits of a server share this queue, because the load of one delays the calls of the others. */
  get queue(): CallQueue {
    return this.#queue;
  }

  get timeout(): Timeout {
    return this.#timeout;
  }

  /** Sends a call that a caller waits for. The arguments are those of CallQueue.add(). */
  send<Request, Answer>(
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
    maxQueueMs?: number,
  ): Promise<Answer> {
    return this.#queue.add(this.#timeout, kind, request, weight, maxQueueMs);
  }

  sendInBackground<Request, Answer>(
    kind: QueuedKind<Request, Answer>,
    request: Request,
    weight: number,
  ): Promise<Answer> {
    this.#backgroundTimeout ??= this.#createBackgroundTimeout();
    return this.#queue.add(this.#backgroundTimeout, kind, request, weight);
  }

  /** Separates the next call from all earlier ones, so that they share neither a timer nor a queue. */
  separate(): void {
    this.#queue = this.#createQueue();
    this.#timeout = this.#createTimeout();
  }

  /** For an owner that sends its calls through a queue of its own. The circuit resumes that queue when it closes. */
  replaceQueue(queue: CallQueue): void {
    this.#queue = queue;
  }

  #createQueue(): CallQueue {
    const { shortestTimeoutMs = () => this.#circuit.timeoutMs, telemetry } = this.#options;
    return new CallQueue({ ...this.#options, shortestTimeoutMs, shed: () => telemetry?.shed?.() });
  }

  #createTimeout(): Timeout {
    const circuit = this.#circuit;
    return new Timeout(circuit.timeoutMs, { ...this.#options, load: this.#queue }, circuit);
  }

  #createBackgroundTimeout(): Timeout {
    const counter = createBackgroundCounter(this.#circuit, this.#options.clock);
    return new Timeout(MAX_TIMEOUT_MS, { ...this.#options, load: this.#queue }, counter);
  }
}

/**
 * Passes the results of background calls on to a circuit. The circuit protects requests, so an answer counts as a
 * success only if it would have been in time for a request.
 */
function createBackgroundCounter(circuit: ChannelCircuit, clock: Clock): ResultCounter {
  return {
    get generation() {
      return circuit.generation;
    },
    get isOpen() {
      return circuit.isUnreachable;
    },
    succeeded(generation, startedAt) {
      const isLateForRequests = clock.now() - startedAt > 1_000 * circuit.timeoutMs;
      if (isLateForRequests) circuit.answeredLate(startedAt);
      else circuit.succeeded(generation, startedAt);
    },
    failed: (generation, reason) => circuit.failed(generation, reason),
    report: (error) => circuit.report(error),
    reportLateError: (error) => circuit.reportLateError(error),
    unreachable: (reason) => circuit.unreachable(reason),
  };
}
