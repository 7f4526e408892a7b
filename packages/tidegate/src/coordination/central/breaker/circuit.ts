// A circuit breaker (M. Nygard, "Release It!", 2007). It stops the calls to a server that keeps failing, and probes the
// server until it answers in time again. Probes are pings on a timer, so no request waits for one.
//
//   closed ── too many failures ──► open ── a probe is due ──► half-open ── answered in time ──► closed
//                                     ▲────────── it fails ────────┘
//
// A serverless process may be frozen between requests, so it cannot probe on a timer. Its circuit goes on to "trial"
// instead: real calls are sent again, and the first result closes or reopens it.

import { reasonOf, type TidegateError, unavailable } from "../../../errors.ts";
import { MAX_TIMEOUT_MS } from "../../../policy/policy-settings.ts";
import type { Random } from "../../../ports/random.ts";
import type { CircuitState, InternalTelemetry } from "../../../ports/telemetry.ts";
import type { CallQueue } from "../queue/call-queue.ts";
import type { ResultCounter } from "../queue/tick-context.ts";
import { NoAnswerError } from "../queue/timeout.ts";
import { Channel, type ChannelOptions } from "./channel.ts";
import { FailureRate } from "./failure-rate.ts";
import { FailureReport } from "./failure-report.ts";
import { ProbeSchedule } from "./probe-schedule.ts";
import { Prober } from "./prober.ts";
import { SlowStoreWarning } from "./slow-store-warning.ts";
import { Slowness } from "./slowness.ts";

/** If this share of the calls fails, late answers are worth a warning even though the circuit stays closed. */
const WARNING_SHARE = 0.1;

export interface CircuitOptions extends ChannelOptions {
  readonly telemetry: InternalTelemetry | undefined;
  readonly random: Random;
}

/** The circuit to one server, for the calls with one timeout. */
export class Circuit implements ResultCounter {
  /** The server's address in a Cluster; "" if the store has only one server. */
  readonly server: string;
  readonly timeoutMs: number;
  /** Sends calls to the server, and reports their results to this circuit. */
  readonly channel: Channel;

  readonly #options: CircuitOptions;
  readonly #failureRate = new FailureRate();
  readonly #failureReport: FailureReport;
  readonly #slowness: Slowness;
  readonly #slowWarning: SlowStoreWarning;
  readonly #schedule: ProbeSchedule;
  readonly #prober: Prober;

  #state: CircuitState | "trial" = "closed";
  #generation = 0;
  #reason = "";

  /** @param queue the server's queue, if another circuit has already created it. */
  constructor(server: string, timeoutMs: number, options: CircuitOptions, queue?: CallQueue) {
    this.server = server;
    this.timeoutMs = timeoutMs;
    this.#options = options;
    this.#failureReport = new FailureReport(server, options);
    this.#slowness = new Slowness(timeoutMs, options.clock);
    this.#slowWarning = new SlowStoreWarning(timeoutMs, options);
    this.#schedule = new ProbeSchedule(timeoutMs, options);
    this.#prober = new Prober({ server, timeoutMs }, options, {
      probeStarted: () => this.#changeState("half-open"),
      probeSucceeded: () => this.#close(),
      probeFailed: (reason) => this.#open(reason ?? this.#reason),
      pingAnswered: (startedAt) => this.#recordPingAnswer(startedAt),
      pingFailed: (reason) => this.#recordPingError(reason),
    });
    this.channel = new Channel(this, options, queue);
  }

  /** A trial counts as "closed", because calls may pass. */
  get state(): CircuitState {
    return this.#state === "trial" ? "closed" : this.#state;
  }

  /** Increases whenever the circuit opens, so that the results of calls from before that can be ignored. */
  get generation(): number {
    return this.#generation;
  }

  /** Describes the latest failure of a call or probe that has opened the circuit. */
  get reason(): string {
    return this.#reason;
  }

  /** Whether requests must not be sent to the server. That includes the time of a probe. */
  get isOpen(): boolean {
    return this.state !== "closed";
  }

  /** Whether the circuit is open although the server answers. Background calls, with their longer timeout, go on. */
  get isOnlySlow(): boolean {
    return this.isOpen && this.#slowness.roundTripMs !== undefined;
  }

  /** Whether the circuit is open for background calls too. */
  get isUnreachable(): boolean {
    return this.isOpen && this.#slowness.roundTripMs === undefined;
  }

  /** Milliseconds until the next probe; 0 if the circuit is closed or a probe is in flight. */
  get untilProbeMs(): number {
    return this.#state === "open" ? this.#schedule.waitMs : 0;
  }

  /** Creates the error for a call that is not sent because the circuit is open. */
  createOpenError(): TidegateError {
    const where = this.server === "" ? "the store" : `the store's node ${this.server}`;
    const next =
      this.#state === "open" ? `next probe in at most ${this.untilProbeMs} ms` : "probe in flight";
    return unavailable(`${where} is unavailable (${this.#reason}); ${next}`, this.#reason);
  }

  /** Call it before each call. If the probes have slowed down for lack of traffic, the next one is sent now. */
  wake(): void {
    const wasResting = this.#schedule.isResting;
    this.#schedule.recordCall();

    if (wasResting && this.#state === "open") this.#prober.probeNow();
  }

  /** Call it before each call of a serverless process. */
  beginTrialIfDue(): void {
    if (this.#state !== "open" || !this.#schedule.isDue) return;

    // Telemetry has no state "trial", and gets the nearest one.
    this.#changeState("half-open");
    this.#state = "trial";
  }

  /** Stops the probes for good, including one in flight. */
  stop(): void {
    this.#prober.stop();
    this.#failureReport.flush();
  }

  // The results of calls. ResultCounter describes when each method is called.

  succeeded(generation: number, startedAt = this.#options.clock.now()): void {
    // A background call can pass an open circuit, but does not close it.
    if (generation !== this.#generation || this.isOpen) return;
    if (this.#state === "trial") this.#close();

    this.#failureRate.recordSuccess(startedAt);
    this.#schedule.recordSuccess();
    this.#slowness.recordSuccess();
  }

  failed(generation: number, reason: string): void {
    if (generation !== this.#generation || this.isOpen) return;

    this.#failureRate.recordFailure(this.#options.clock.now());
    if (this.#state === "trial" || this.#failureRate.shouldOpen) {
      // The report may have the store's own error, which explains more than this call's timeout.
      this.#open(this.#failureReport.reason ?? reason);
    }
  }

  unreachable(reason: string): void {
    if (!this.isOpen) this.#open(reason);
  }

  report(error: Error): void {
    const isTimeout = error instanceof NoAnswerError;
    if (!isTimeout) {
      this.#slowness.recordError();
    } else if (this.#generation === 0) {
      this.#slowness.assumeRoundTrip(this.#options.store.roundTripMs ?? 0);
    }

    if (this.#reportsFailures) this.#failureReport.add(reasonOf(error), { isTimeout });
  }

  reportLateError(error: Error): void {
    this.#slowness.recordError();
    if (this.#reportsFailures) this.#failureReport.explain(reasonOf(error));
  }

  answeredLate(startedAt: number): void {
    const now = this.#options.clock.now();
    const tookMs = Math.ceil((now - startedAt) / 1_000);
    this.#slowness.recordLateAnswer(tookMs, now);

    // A few late answers may only have waited for a new connection. Above MAX_TIMEOUT_MS, no setting would help.
    const isOftenLate = this.isOpen
      ? this.#slowness.isConfirmedBy(startedAt)
      : this.#failureRate.isAtLeast(WARNING_SHARE);
    if (isOftenLate && tookMs <= MAX_TIMEOUT_MS) this.#slowWarning.warn(tookMs, this);
  }

  /** An open circuit has already reported the outage as a change of its state. */
  get #reportsFailures(): boolean {
    return !this.isOpen && !this.#prober.isStopped;
  }

  #recordPingAnswer(startedAt: number): void {
    const tookUs = this.#options.clock.now() - startedAt;
    this.#reason = this.#describeAnswer(Math.ceil(tookUs / 1_000));
    if (tookUs > this.timeoutMs * 1_000) this.answeredLate(startedAt);
  }

  #recordPingError(reason: string): void {
    this.#reason = reason;
    this.#slowness.recordError();
  }

  #describeAnswer(tookMs: number): string {
    return `an answer after ${tookMs} ms, and the timeout is ${this.timeoutMs} ms`;
  }

  // Changes of state

  #open(reason: string): void {
    // Without probes, the circuit would never close again.
    if (this.#prober.isStopped) return;

    const wasClosed = !this.isOpen;
    const { roundTripMs } = this.#slowness;
    this.#generation += 1;
    this.#reason = roundTripMs === undefined ? reason : this.#describeAnswer(roundTripMs);
    this.#failureReport.recordOpening(reason);

    const delayMs = this.#schedule.planNext();
    this.#changeState("open", this.#reason, roundTripMs);
    if (wasClosed && roundTripMs !== undefined) this.#slowWarning.warn(roundTripMs, this);

    // The timer starts last, so that the delay counts from the report even if a hook stalls the process.
    if (!this.#options.store.isServerless) this.#prober.probeAfter(delayMs);
  }

  #close(): void {
    this.#failureRate.reset();
    this.#slowness.reset();
    this.#slowWarning.recordClosing();

    this.#changeState("closed");
    this.channel.queue.resume();
  }

  #changeState(state: CircuitState, reason?: string, roundTripMs?: number): void {
    this.#state = state;

    const change = { node: this.server, timeoutMs: this.timeoutMs, state, reason };
    this.#options.telemetry?.onCircuitChange?.(roundTripMs ? { ...change, roundTripMs } : change);
  }
}
