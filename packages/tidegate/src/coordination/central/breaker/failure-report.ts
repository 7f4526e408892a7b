// Warns with TIDEGATE_STORE_FAILED about calls that fail while their circuit breaker stays closed. Their callers get a
// degraded answer, and no change of the circuit would show that.
//
// Failures are collected for a moment before they are reported. The store's own error may arrive after the timeout, and
// it explains more. Or the circuit may open, and then gives the reason itself, which is not repeated here.

import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import type { Timing } from "../queue/cohort-context.ts";
import { ReportThrottle } from "./report-throttle.ts";

/** How long failures are collected before their report. */
const COLLECT_MS = 1_500;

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
  /** Undefined while no report is planned. */
  cancelTimer?: () => void;
}

export class FailureReport {
  readonly #serverName: string;
  readonly #options: FailureReportOptions;
  readonly #throttle: ReportThrottle;
  #unreported: Failures | undefined;

  /** @param server "" if the store has only one. */
  constructor(server: string, options: FailureReportOptions) {
    this.#serverName = server === "" ? "the shared store" : server;
    this.#options = options;
    this.#throttle = new ReportThrottle(options);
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

  /** Records the reason with which the circuit has opened, and which the operator has therefore seen. */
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
    if (this.#throttle.wasJustReportedByOther(failure) || reason === openingReason) return;

    this.#throttle.recordReport(failure);
    const message =
      `${calls === 1 ? "1 call" : `${calls} calls`} to ${failure}. ` +
      "The affected checks followed their policy's onStoreFailure setting instead of its limits.";
    this.#options.telemetry?.onWarning?.({ code: "TIDEGATE_STORE_FAILED", message });
  }

  #planReport(failures: Failures): void {
    const { timer, store } = this.#options;
    const { quietForMs } = this.#throttle;

    if (!store.isServerless) {
      failures.cancelTimer = timer.after(Math.max(COLLECT_MS, quietForMs), () => this.flush());
    } else if (quietForMs === 0) {
      // A serverless process may stop before a timer fires, so it reports at once.
      this.flush();
    }
  }
}
