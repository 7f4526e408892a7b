// Warns with TIDEGATE_STORE_FAILED about calls that fail while their circuit breaker stays closed. Their callers get a
// degraded answer, and no change of the circuit would show that.
//
// Failures are collected for a moment before they are reported. The store's own error may arrive after the timeout, and
// it explains more. Or the circuit may open, and then reports the failure itself.
//
// One outage must not fill the log. So a circuit waits ten seconds between reports, and leaves out a reason that it has
// already given on opening, or that another circuit of the store has just reported.

import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import type { Timing } from "../queue/cohort-context.ts";

/** How long failures are collected before their report. */
const COLLECT_MS = 1_500;
/** The shortest time between two reports. */
const QUIET_MS = 10_000;

interface FailureReportOptions extends Pick<Timing, "clock" | "timer"> {
  readonly telemetry: InternalTelemetry | undefined;
  readonly store: Pick<StoreConnection, "isServerless">;
}

/** The failures since the last report. */
interface Failures {
  calls: number;
  /** The latest error. It is a timeout only if there was no other. */
  reason: string;
  /** If the circuit has opened meanwhile: the reason that it reported first. */
  openingReason?: string;
  cancelTimer?: () => void;
}

interface SentReport {
  /** For example, "the shared store failed (connection lost)". */
  readonly failure: string;
  readonly hook: InternalTelemetry["onWarning"];
  readonly atUs: number;
}

/** By store, because the circuits of all its limiters would report the same failure to the same hook. */
const lastReports = new WeakMap<object, SentReport>();

export class FailureReport {
  readonly #serverName: string;
  readonly #options: FailureReportOptions;
  #unreported: Failures | undefined;
  #reportedAtUs = Number.NEGATIVE_INFINITY;

  /** @param server "" if the store has only one. */
  constructor(server: string, options: FailureReportOptions) {
    this.#serverName = server === "" ? "the shared store" : server;
    this.#options = options;
  }

  /** The best explanation of the failures that are not yet reported. */
  get reason(): string | undefined {
    return this.#unreported?.reason;
  }

  /** Counts a failed call, and plans the report. */
  add(reason: string, { isTimeout }: { isTimeout: boolean }): void {
    this.#unreported ??= { calls: 0, reason };
    this.#unreported.calls += 1;
    if (!isTimeout) this.#unreported.reason = reason;

    if (this.#unreported.cancelTimer === undefined) this.#planReport(this.#unreported);
  }

  /** Replaces the reason of the calls that were already counted. */
  explain(reason: string): void {
    if (this.#unreported !== undefined) this.#unreported.reason = reason;
  }

  recordOpening(reason: string): void {
    if (this.#unreported !== undefined) this.#unreported.openingReason ??= reason;
  }

  /** Reports the failures now, unless this circuit or another one has just reported the same reason. */
  flush(): void {
    if (this.#unreported === undefined) return;
    const { calls, reason, openingReason, cancelTimer } = this.#unreported;
    cancelTimer?.();
    // Forget them before the warning, because its hook may throw or flush again.
    this.#unreported = undefined;

    const failure = `${this.#serverName} failed (${reason})`;
    const isRepeat = this.#wasReportedByOtherCircuit(failure) || reason === openingReason;
    if (!isRepeat) this.#warn(calls, failure);
  }

  #planReport(failures: Failures): void {
    const { timer, store } = this.#options;
    const quietLeftMs = QUIET_MS - this.#msSince(this.#reportedAtUs);

    if (!store.isServerless) {
      failures.cancelTimer = timer.after(Math.max(COLLECT_MS, quietLeftMs), () => this.flush());
    } else if (quietLeftMs <= 0) {
      // A serverless process may stop before a timer fires, so it reports at once.
      this.flush();
    }
  }

  #wasReportedByOtherCircuit(failure: string): boolean {
    const { telemetry, store } = this.#options;
    const last = lastReports.get(store);
    if (last?.failure !== failure || last.hook !== telemetry?.onWarning) return false;

    const isOwnReport = last.atUs === this.#reportedAtUs;
    return !isOwnReport && this.#msSince(last.atUs) < QUIET_MS;
  }

  /** The result is never negative, so that a clock which was set back cannot silence the reports for long. */
  #msSince(atUs: number): number {
    return Math.abs(this.#options.clock.now() - atUs) / 1_000;
  }

  #warn(calls: number, failure: string): void {
    const { clock, telemetry, store } = this.#options;
    this.#reportedAtUs = clock.now();
    lastReports.set(store, { failure, hook: telemetry?.onWarning, atUs: this.#reportedAtUs });

    const message =
      `${calls === 1 ? "1 call" : `${calls} calls`} to ${failure}. ` +
      "The affected checks followed their policy's onStoreFailure setting instead of its limits.";
    telemetry?.onWarning?.({ code: "TIDEGATE_STORE_FAILED", message });
  }
}
