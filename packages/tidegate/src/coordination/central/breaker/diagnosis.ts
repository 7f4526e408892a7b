// Explains to the operator why the calls of a circuit breaker fail. It collects their errors and late answers, and
// those of the circuit's pings, and draws three conclusions:
//
// - the reason that an open circuit gives in its errors and reports
// - whether the server is only slow, and not dead, and so needs a longer timeout (slowness.ts)
// - a warning about calls that fail while the circuit stays closed (failure-report.ts)
//
// It never opens or closes the circuit. Instants are in microseconds.

import { reasonOf } from "../../../errors.ts";
import { MAX_TIMEOUT_MS } from "../../../policy/policy-settings.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../../ports/telemetry.ts";
import type { SymptomLog, Timing } from "../queue/cohort-context.ts";
import { NoAnswerError } from "../queue/timeout.ts";
import type { FailureRate } from "./failure-rate.ts";
import { FailureReport } from "./failure-report.ts";
import { SlowStoreWarning } from "./slow-store-warning.ts";
import { Slowness } from "./slowness.ts";

/** If this share of the calls fails, late answers are worth a warning even though the circuit stays closed. */
const WARNING_SHARE = 0.1;

interface DiagnosedCircuit {
  readonly server: string;
  readonly timeoutMs: number;
  readonly isOpen: boolean;
}

interface DiagnosisOptions extends Timing {
  readonly store: StoreConnection;
  readonly telemetry: InternalTelemetry | undefined;
}

export interface Explanation {
  readonly reason: string;
  /** Undefined unless the server is only slow. */
  readonly roundTripMs: number | undefined;
}

export class Diagnosis implements SymptomLog {
  readonly #circuit: DiagnosedCircuit;
  readonly #failureRate: FailureRate;
  readonly #options: DiagnosisOptions;
  readonly #failureReport: FailureReport;
  readonly #slowness: Slowness;
  readonly #slowWarning: SlowStoreWarning;
  #reason = "";
  #hasEverOpened = false;
  #isStopped = false;

  constructor(circuit: DiagnosedCircuit, failureRate: FailureRate, options: DiagnosisOptions) {
    this.#circuit = circuit;
    this.#failureRate = failureRate;
    this.#options = options;
    this.#failureReport = new FailureReport(circuit.server, options);
    this.#slowness = new Slowness(circuit.timeoutMs, options.clock);
    this.#slowWarning = new SlowStoreWarning(circuit.timeoutMs, options);
  }

  /** Why the circuit has last opened, or the result of a ping that has ended since. */
  get reason(): string {
    return this.#reason;
  }

  /** The best explanation of the calls that have just failed. The store's own error comes before a timeout. */
  get recentFailure(): string | undefined {
    return this.#failureReport.reason;
  }

  /** Whether the server has recently answered, only too late. */
  get isSlow(): boolean {
    return this.roundTripMs !== undefined;
  }

  /** The time of a slow server's latest answer; undefined if the server is fast enough, or dead. */
  get roundTripMs(): number | undefined {
    return this.#slowness.roundTripMs;
  }

  // Calls

  recordSuccess(): void {
    this.#slowness.recordSuccess();
  }

  recordError(error: Error): void {
    const isTimeout = error instanceof NoAnswerError;
    if (!isTimeout) {
      this.#slowness.recordError();
    } else if (!this.#hasEverOpened) {
      // The first calls to a distant server time out before any late answer can show that it is only slow.
      this.#slowness.assumeRoundTrip(this.#options.store.roundTripMs ?? 0);
    }

    if (this.#reportsFailures) this.#failureReport.add(reasonOf(error), { isTimeout });
  }

  recordLateError(error: Error): void {
    this.#slowness.recordError();
    if (this.#reportsFailures) this.#failureReport.explain(reasonOf(error));
  }

  recordLateAnswer(sentAt: number): void {
    const now = this.#options.clock.now();
    const tookMs = Math.ceil((now - sentAt) / 1_000);
    this.#slowness.recordLateAnswer(tookMs, now);

    // A few late answers may only have waited for a new connection. Above MAX_TIMEOUT_MS, no setting would help.
    const isOftenLate = this.#circuit.isOpen
      ? this.#slowness.isConfirmedBy(sentAt)
      : this.#failureRate.isAtLeast(WARNING_SHARE);
    if (isOftenLate && tookMs <= MAX_TIMEOUT_MS) this.warnOfSlowness(tookMs);
  }

  /** An open circuit has already reported the outage as a change of its state. */
  get #reportsFailures(): boolean {
    return !this.#circuit.isOpen && !this.#isStopped;
  }

  // Pings

  recordPingAnswer(sentAt: number): void {
    const tookUs = this.#options.clock.now() - sentAt;
    this.#reason = this.#describeAnswer(Math.ceil(tookUs / 1_000));
    if (tookUs > this.#circuit.timeoutMs * 1_000) this.recordLateAnswer(sentAt);
  }

  recordPingError(reason: string): void {
    this.#reason = reason;
    this.#slowness.recordError();
  }

  // The circuit

  /** Records the failure that opens the circuit. For a slow server, the round trip is the better explanation. */
  recordOpening(failure: string): Explanation {
    const { roundTripMs } = this.#slowness;
    this.#hasEverOpened = true;
    this.#reason = roundTripMs === undefined ? failure : this.#describeAnswer(roundTripMs);
    this.#failureReport.recordOpening(failure);
    return { reason: this.#reason, roundTripMs };
  }

  recordClosing(): void {
    this.#slowness.reset();
    this.#slowWarning.recordClosing();
  }

  warnOfSlowness(roundTripMs: number): void {
    this.#slowWarning.warn(roundTripMs, this.#circuit);
  }

  /** Reports the failures so far, and no later ones. */
  stop(): void {
    this.#isStopped = true;
    this.#failureReport.flush();
  }

  #describeAnswer(tookMs: number): string {
    return `an answer after ${tookMs} ms, and the timeout is ${this.#circuit.timeoutMs} ms`;
  }
}
