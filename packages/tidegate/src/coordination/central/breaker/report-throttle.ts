// Keeps one outage from filling the log with warnings about failed calls. A circuit breaker stays quiet for ten seconds
// after its own warning. For as long, it leaves out a failure that another circuit of the store has reported: each
// limiter has its own circuits, and all of them would send the same words to the same hook.

import type { Clock } from "../../../ports/clock.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";

const QUIET_MS = 10_000;

interface ThrottleOptions {
  readonly clock: Clock;
  readonly telemetry: InternalTelemetry | undefined;
  /** Only its identity matters. */
  readonly store: object;
}

interface SentReport {
  readonly sender: symbol;
  readonly hook: InternalTelemetry["onWarning"];
  /** For example, "the shared store failed (connection lost)". */
  readonly failure: string;
  readonly atUs: number;
}

const lastReportByStore = new WeakMap<object, SentReport>();

/** There is one for each circuit. */
export class ReportThrottle {
  readonly #options: ThrottleOptions;
  readonly #id = Symbol();
  #reportedAtUs = Number.NEGATIVE_INFINITY;

  constructor(options: ThrottleOptions) {
    this.#options = options;
  }

  /** The time until this circuit may report again; 0 if it may now. */
  get quietForMs(): number {
    return Math.max(QUIET_MS - this.#msSince(this.#reportedAtUs), 0);
  }

  wasJustReportedByOther(failure: string): boolean {
    const { telemetry, store } = this.#options;
    const last = lastReportByStore.get(store);
    if (last === undefined || last.sender === this.#id) return false;

    const isSameWarning = last.failure === failure && last.hook === telemetry?.onWarning;
    return isSameWarning && this.#msSince(last.atUs) < QUIET_MS;
  }

  recordReport(failure: string): void {
    const { clock, telemetry, store } = this.#options;
    const atUs = clock.now();
    this.#reportedAtUs = atUs;
    lastReportByStore.set(store, { sender: this.#id, hook: telemetry?.onWarning, failure, atUs });
  }

  /** The result is never negative, so that a clock which was set back cannot silence the reports for long. */
  #msSince(atUs: number): number {
    return Math.abs(this.#options.clock.now() - atUs) / 1_000;
  }
}
