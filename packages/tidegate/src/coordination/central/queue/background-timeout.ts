// Payments have the longest timeout, whatever their policy's is: a late answer still serves later requests.
// docs/design/outages.md has the reasons.

import { MAX_TIMEOUT_MS } from "../../../policy/policy.ts";
import type { ResultCounter } from "./tick.ts";
import { Timeout, type TimeoutOptions } from "./timeout.ts";

/** The circuit protects checks, so only an answer within a check's timeout counts as a success. */
export function createBackgroundTimeout(
  circuit: ResultCounter & { readonly isUnreachable: boolean },
  checkTimeoutMs: number,
  options: TimeoutOptions,
): Timeout {
  return new Timeout(MAX_TIMEOUT_MS, options, {
    get generation() {
      return circuit.generation;
    },
    get isOpen() {
      return circuit.isUnreachable;
    },
    succeeded(generation, startedAt) {
      if (options.clock.now() - startedAt > 1_000 * checkTimeoutMs)
        circuit.answeredLate?.(startedAt);
      else circuit.succeeded?.(generation, startedAt);
    },
    failed: (generation, reason) => circuit.failed(generation, reason),
    report: (error, isLate) => circuit.report?.(error, isLate),
    unreachable: (reason) => circuit.unreachable?.(reason),
  });
}
