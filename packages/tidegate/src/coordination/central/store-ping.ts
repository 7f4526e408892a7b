// Answers the application's question whether the shared store is reachable, as for a health check.

import { TidegateError, unavailable } from "../../errors.ts";
import type { RemoteStore } from "../../ports/shared-store.ts";
import type { Circuits } from "./breaker/circuits.ts";
import type { Timing } from "./queue/cohort-context.ts";
import { type TimedCall, withinTimeout } from "./queue/timed-call.ts";
import { NoAnswerError } from "./queue/timeout.ts";

/** A ping needs a timeout, because a client that the application provides may wait for ever. */
const PING_TIMEOUT_MS = 1_000;

interface PingOptions extends Timing {
  readonly store: RemoteStore;
}

export class StorePing {
  readonly #options: PingOptions;
  readonly #circuits: Circuits;
  /** Concurrent callers share this ping. */
  #inFlight: TimedCall<void> | undefined;

  constructor(options: PingOptions, circuits: Circuits) {
    this.#options = options;
    this.#circuits = circuits;
  }

  /** Resolves if the store answers within a second. Rejects at once if its only server is known to be down. */
  async send(): Promise<void> {
    const { store } = this.#options;
    this.#circuits.beginDueTrials();
    const openCircuit = this.#circuits.down;
    // A Cluster may have healthy servers that have had no call yet, and so have no circuit.
    if (openCircuit !== undefined && !store.isCluster) throw openCircuit.createOpenError();

    const ping =
      this.#inFlight ?? withinTimeout(PING_TIMEOUT_MS, this.#options, () => store.ping());
    // On a serverless platform, one request must not wait for the calls of another.
    if (!store.isServerless) this.#inFlight = ping;

    try {
      await ping.answer;
    } catch (error) {
      if (!(error instanceof NoAnswerError)) throw error;
      throw unavailable(`the store gave ${error.message}`, error.message);
    } finally {
      if (this.#inFlight === ping) this.#inFlight = undefined;
    }
  }

  /** Rejects the shared ping, if one is in flight. */
  stop(): void {
    const message = "the limiter was closed before the store answered";
    this.#inFlight?.end(new TidegateError("STORE_UNAVAILABLE", message));
  }
}
