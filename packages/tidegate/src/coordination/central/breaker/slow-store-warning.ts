// Warns with TIDEGATE_STORE_SLOW if a store answers, but after the policy's timeout. It warns at most once a minute,
// and only once for as long as the store's circuit breaker stays open.

import { MAX_TIMEOUT_MS, suggestTimeoutMs } from "../../../policy/policy-settings.ts";
import type { Clock } from "../../../ports/clock.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";

const MUTED_US = 60_000_000;

interface WarningOptions {
  readonly clock: Clock;
  readonly telemetry: InternalTelemetry | undefined;
}

export class SlowStoreWarning {
  readonly #timeoutMs: number;
  readonly #options: WarningOptions;
  /** A time in microseconds, or an event. */
  #mutedUntil: number | "circuit closes" = Number.NEGATIVE_INFINITY;

  constructor(timeoutMs: number, options: WarningOptions) {
    this.#timeoutMs = timeoutMs;
    this.#options = options;
  }

  warn(tookMs: number, circuit: { readonly isOpen: boolean }): void {
    const { clock, telemetry } = this.#options;
    const now = clock.now();
    if (this.#mutedUntil === "circuit closes" || now < this.#mutedUntil) return;
    this.#mutedUntil = circuit.isOpen ? "circuit closes" : now + MUTED_US;

    const remedy =
      tookMs < MAX_TIMEOUT_MS
        ? `set timeout to "${suggestTimeoutMs(tookMs)}ms", or use a closer store`
        : "use a closer or faster one, because no timeout can be that long";
    const message =
      `The shared store answered after ${tookMs} ms. The timeout is ${this.#timeoutMs} ms, so onStoreFailure ` +
      `applies instead. If the store is that slow or far away, ${remedy}.`;
    telemetry?.onWarning?.({ code: "TIDEGATE_STORE_SLOW", message });
  }

  /** Stays muted for another minute, because a store that is sometimes in time reopens the circuit soon. */
  recordClosing(): void {
    if (this.#mutedUntil === "circuit closes") {
      this.#mutedUntil = this.#options.clock.now() + MUTED_US;
    }
  }
}
