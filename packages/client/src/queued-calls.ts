// Keeps a burst of calls from making the service seem unavailable: beyond some hundred in flight, calls wait here.

import { type CheckRequest, TidegateError } from "tidegate";
import {
  CallQueue,
  type InternalTelemetry,
  isUnavailable,
  type QueuedKind,
  Timeout,
} from "tidegate/internal";
import { countedKey } from "tidegate/internal/options";
import type { BatchContext, Batches } from "./batches.ts";
import { CONNECT_MS } from "./endpoint.ts";
import type { Mirror } from "./mirror.ts";
import type { BatchAnswer } from "./protocol.ts";
import { IS_PROCESS } from "./runtime/platform.ts";

/** The client's default timeout is five times that of a policy, and the service must not get more at once for that. */
const TIMEOUT_RATIO = 5;

export interface QueuedCall {
  readonly call: object;
  readonly requests: readonly CheckRequest[];
  /** Whether it changes units that were taken earlier. It then does not wait behind the checks of its key. */
  readonly isChange: boolean;
  /** Whether it extends a reservation or releases a permit. It then goes before all other calls. */
  readonly isUrgent: boolean;
  /** The endpoint to try first. */
  readonly url: string | undefined;
  /** Receives an answer that arrives after the timeout, or an empty one if it is lost. */
  readonly late: ((answer: BatchAnswer) => void) | undefined;
}

export class QueuedCalls {
  readonly #batches: Batches;
  readonly #mirror: Mirror;
  readonly #queue: CallQueue;
  /** For calls that wait. */
  readonly #timeout: Timeout;
  /** For the others. Their batch has a timeout, which is longer for a new endpoint. */
  readonly #backstop: Timeout;

  constructor(
    batches: Batches,
    timeoutMs: number,
    { timing, mirror }: BatchContext,
    telemetry: InternalTelemetry,
  ) {
    this.#mirror = mirror;
    this.#batches = batches;
    this.#queue = new CallQueue({
      clock: timing.clock,
      shortestTimeoutMs: () => timeoutMs / TIMEOUT_RATIO,
      shed: () => telemetry.shed?.(),
    });
    const store = { connecting: () => batches.connecting() };
    this.#timeout = new Timeout(timeoutMs, { ...timing, store, load: this.#queue });
    this.#backstop = new Timeout(2 * (timeoutMs + CONNECT_MS), {
      ...timing,
      store: { connecting: () => undefined },
    });
  }

  /** Number of calls that were answered at full load. */
  get busyAnswers(): number {
    return this.#queue.busyAnswers;
  }

  /** @throws like Batches.send(); OVERLOADED if the call is shed. */
  async send(call: QueuedCall): Promise<BatchAnswer> {
    // In an edge runtime, no request may wait for the calls of another.
    if (!IS_PROCESS) return this.#kind.send(call);
    const timeout = this.#queue.isFull ? this.#timeout : this.#backstop;
    return this.#queue.add(timeout, this.#kind, call, Math.max(call.requests.length, 1));
  }

  async close(): Promise<void> {
    await this.#queue.drain();
    return this.#batches.close();
  }

  readonly #kind: QueuedKind<QueuedCall, BatchAnswer> = {
    send: ({ call, requests, url, late }) =>
      this.#batches.preferring(url).send(call, requests.length, late),
    namesOf: ({ requests }) => requests.map(nameOf),
    demandOf: ({ requests, isChange }) =>
      isChange
        ? []
        : requests.map((request) => [
            countedKey(nameOf(request)),
            this.#mirror.fractionOf(request),
          ]),
    classOf: ({ isChange, isUrgent }) => {
      if (isUrgent) return "urgent";
      return isChange ? "change" : "check";
    },
    arrived: ({ requests }, { result }) => {
      const { allowed, parts = [result] } = Object(result);
      if (allowed !== false) return;
      for (const [index, request] of requests.entries())
        if (parts[index]?.allowed === false) this.#queue.markDenied(countedKey(nameOf(request)));
    },
    late: ({ late }, answer) => late?.(answer),
    fallback(_call, error) {
      if (isUnavailable(error)) throw error;
      throw new TidegateError("STORE_UNAVAILABLE", `the service gave ${error.message}`);
    },
  };
}

function nameOf({ policy, key }: CheckRequest): string {
  return `${policy}:${key}`;
}
