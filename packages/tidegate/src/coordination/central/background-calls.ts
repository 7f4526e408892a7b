// Payments and leases have the longest timeout, whatever their policy's is: a late answer still serves later requests.
// docs/design/outages.md has the reasons.

import { MAX_TIMEOUT_MS } from "../../policy/policy.ts";
import { type ResultCounter, Timeout, type TimeoutOptions } from "./timeout.ts";

/**
 * The background calls of a circuit. The circuit protects checks, so only an answer within a check's timeout counts as
 * a success.
 */
export class BackgroundCalls {
  readonly timeout: Timeout;
  /** For checks that wait for one of these calls. Their timeouts open the circuit, but only if the store is silent. */
  readonly waiters: ResultCounter;

  constructor(
    circuit: ResultCounter & { readonly isUnreachable: boolean },
    checkTimeoutMs: number,
    options: TimeoutOptions,
  ) {
    const { clock } = options;
    const isRecent = (instant: number) => clock.now() - instant <= 1_000 * checkTimeoutMs;
    let succeededAt = Number.NEGATIVE_INFINITY;
    this.timeout = new Timeout(MAX_TIMEOUT_MS, options, {
      get generation() {
        return circuit.generation;
      },
      get isOpen() {
        return circuit.isUnreachable;
      },
      succeeded(generation, startedAt = clock.now()) {
        if (!isRecent(startedAt)) return circuit.answeredLate?.(startedAt);
        succeededAt = clock.now();
        circuit.succeeded?.(generation, startedAt);
      },
      failed: (generation, reason) => circuit.failed(generation, reason),
      report: (error, isLate) => circuit.report?.(error, isLate),
      unreachable: (reason) => circuit.unreachable?.(reason),
    });
    this.waiters = {
      get generation() {
        return circuit.generation;
      },
      failed: (generation, reason) => {
        if (this.timeout.pending > 0 && !isRecent(succeededAt)) circuit.failed(generation, reason);
      },
    };
  }
}
