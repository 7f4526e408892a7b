// Reports calls that failed while their circuit stayed closed. Their answers are degraded, but no change of the circuit
// would show that. The report waits, because the true reason may arrive after the timeout, or the circuit may open.

import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import type { Timing } from "../queue/tick.ts";

const DELAY_MS = 1_500;
/** Shortest time between two reports. */
const QUIET_MS = 10_000;
/** By store, because each of its limiters would report the same failure to the same hook. */
const lastReports = new WeakMap<object, { failure: string; hook: unknown; at: number }>();

export interface FailureReportOptions extends Pick<Timing, "clock" | "timer"> {
  readonly telemetry: InternalTelemetry | undefined;
  readonly store: Pick<StoreConnection, "isServerless">;
}

export class FailureReport {
  /** The last error since the last report; a timeout only if there was no other. */
  reason: string | undefined;
  readonly #where: string;
  readonly #options: FailureReportOptions;
  #calls = 0;
  /** The reason with which the circuit has opened meanwhile. */
  #circuitReason: string | undefined;
  #reportedAt = Number.NEGATIVE_INFINITY;
  #cancelTimer: (() => void) | undefined;

  constructor(node: string, options: FailureReportOptions) {
    this.#where = node === "" ? "the shared store" : node;
    this.#options = options;
  }

  /** Counts a failed call. `isTimeout` is true if it had no answer in time, which is often not the true reason. */
  add(reason: string, isTimeout: boolean): void {
    this.#calls += 1;
    if (!isTimeout || this.reason === undefined) this.reason = reason;
    const { clock, timer, store } = this.#options;
    if (this.#cancelTimer !== undefined) return;
    const sinceMs = Math.abs(clock.now() - this.#reportedAt) / 1_000;
    // A serverless process may stop before a timer fires, so it reports at once.
    if (!store.isServerless)
      this.#cancelTimer = timer.after(Math.max(DELAY_MS, QUIET_MS - sinceMs), () => this.flush());
    else if (sinceMs >= QUIET_MS) this.flush();
  }

  /** Sets the reason of calls that were counted before. */
  explain(reason: string): void {
    if (this.#calls > 0) this.reason = reason;
  }

  /** Records that the circuit has opened, and reported this reason itself. */
  opened(reason: string): void {
    this.#circuitReason ??= this.#calls > 0 ? reason : undefined;
  }

  /** Reports the calls so far, unless this circuit or another one has just reported the same reason. */
  flush(): void {
    const { clock, telemetry, store } = this.#options;
    this.#cancelTimer?.();
    const failure = `${this.#where} failed (${this.reason})`;
    const hook = telemetry?.onWarning;
    const last = lastReports.get(store);
    const isFromOtherCircuit =
      last?.failure === failure && last.hook === hook && last.at !== this.#reportedAt;
    const isRepeat = isFromOtherCircuit && Math.abs(clock.now() - last.at) < QUIET_MS * 1_000;
    if (this.reason !== this.#circuitReason && !isRepeat) {
      this.#reportedAt = clock.now();
      lastReports.set(store, { failure, hook, at: this.#reportedAt });
      const message =
        `${this.#calls === 1 ? "1 call" : `${this.#calls} calls`} to ${failure}. ` +
        "The affected checks followed their policy's onStoreFailure setting instead of its limits.";
      telemetry?.onWarning?.({ code: "TIDEGATE_STORE_FAILED", message });
    }
    this.#calls = 0;
    this.#cancelTimer = this.reason = this.#circuitReason = undefined;
  }
}
