// A circuit breaker (M. Nygard, "Release It!", 2007). It stops the calls to a server that keeps failing, and probes the
// server until it answers in time again. Probes are pings on a timer, so no request waits for one.
//
//   closed ── too many failures ──► open ── a probe is due ──► half-open ── answered in time ──► closed
//                                     ▲────────── it fails ────────┘
//
// A process that is frozen between requests cannot probe on a timer. Its circuit goes on to "trial" instead: real calls
// are sent again, and the first result closes or reopens it. With a serverless store, a trial replaces every probe.
// With any other store, a trial begins only after the process was seen to be frozen.
//
// A *background call* is one that no request waits for. It has a longer timeout, so it can still use a slow server.

import { markNotRun, type TidegateError, unavailable } from "../../../errors.ts";
import type { Random } from "../../../ports/random.ts";
import type { FreezeWatch } from "../../../ports/shared-store.ts";
import type { CircuitState, InternalTelemetry } from "../../../ports/telemetry.ts";
import type { CallQueue } from "../queue/call-queue.ts";
import type { Breaker } from "../queue/cohort-context.ts";
import { Channel, type ChannelOptions } from "./channel.ts";
import { Diagnosis, type Explanation } from "./diagnosis.ts";
import { FailureRate } from "./failure-rate.ts";
import { MAX_PROBE_DELAY_MS, ProbeSchedule } from "./probe-schedule.ts";
import { Prober } from "./prober.ts";

export interface CircuitOptions extends ChannelOptions {
  readonly telemetry: InternalTelemetry | undefined;
  readonly random: Random;
}

/** The circuit to one server, for the calls with one timeout. */
export class Circuit implements Breaker {
  /** The server's address in a Cluster; "" if the store has only one server. */
  readonly server: string;
  readonly timeoutMs: number;
  /** Sends calls to the server, and reports their results to this circuit. */
  readonly channel: Channel;
  /** Explains the failures, and warns about them. */
  readonly diagnosis: Diagnosis;

  readonly #options: CircuitOptions;
  readonly #failureRate = new FailureRate();
  readonly #probeSchedule: ProbeSchedule;
  readonly #prober: Prober;

  #state: CircuitState | "trial" = "closed";
  #generation = 0;
  #answeredAt = Number.NEGATIVE_INFINITY;
  /** Exists from the opening of the circuit until it closes. */
  #freezes: FreezeWatch | undefined;

  /** @param queue the server's queue, if another circuit has already created it. */
  constructor(server: string, timeoutMs: number, options: CircuitOptions, queue?: CallQueue) {
    this.server = server;
    this.timeoutMs = timeoutMs;
    this.#options = options;
    this.diagnosis = new Diagnosis(this, this.#failureRate, options);
    this.#probeSchedule = new ProbeSchedule(timeoutMs, options);
    this.#prober = new Prober({ server, timeoutMs }, options, {
      probeStarted: () => {
        if (this.#state === "open") this.#changeState("half-open");
      },
      probeSucceeded: () => this.#close(),
      probeFailed: (reason) => this.#open(reason ?? this.reason),
      pingAnswered: (sentAt) => this.diagnosis.recordPingAnswer(sentAt),
      pingFailed: (reason) => this.diagnosis.recordPingError(reason),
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

  /** The time of the last call or probe that succeeded, in microseconds; -Infinity before the first. */
  get answeredAt(): number {
    return this.#answeredAt;
  }

  /** Describes the latest failure of a call or probe that has opened the circuit. */
  get reason(): string {
    return this.diagnosis.reason;
  }

  /** Whether requests must not be sent to the server. That includes the time of a probe. */
  get isOpen(): boolean {
    return this.state !== "closed";
  }

  /** Whether the circuit is open although the server answers. Background calls, with their longer timeout, go on. */
  get isOnlySlow(): boolean {
    return this.isOpen && this.diagnosis.isSlow;
  }

  /** Whether the circuit is open for background calls too. */
  get isUnreachable(): boolean {
    return this.isOpen && !this.diagnosis.isSlow;
  }

  /** Milliseconds until the next probe; 0 if the circuit is closed or a probe is in flight. */
  get untilProbeMs(): number {
    return this.#state === "open" ? this.#probeSchedule.waitMs : 0;
  }

  /** Creates the error for a call that is not sent because the circuit is open. */
  createOpenError(): TidegateError {
    const where = this.server === "" ? "the store" : `the store's node ${this.server}`;
    const next =
      this.#state === "open" ? `next probe in at most ${this.untilProbeMs} ms` : "probe in flight";
    return markNotRun(
      unavailable(`${where} is unavailable (${this.reason}); ${next}`, this.reason),
    );
  }

  /** Call it before each call. If the probes have slowed down for lack of traffic, the next one is sent now. */
  wake(): void {
    const wasResting = this.#probeSchedule.isResting;
    this.#probeSchedule.recordCall();

    if (wasResting && this.#state === "open") this.#prober.probeNow();
  }

  /** Call it before each call. If this process cannot finish a probe, real calls may then try the server. */
  beginTrialIfDue(): void {
    if (!this.isOpen) return;

    const { store } = this.#options;
    const isDue = store.isServerless ? this.#probeSchedule.isDue : this.#freezes?.claimFreeze();
    if (!isDue) return;

    // Telemetry has no state "trial", and gets the nearest one.
    if (this.#state === "open") this.#changeState("half-open");
    this.#state = "trial";
    store.reconnect?.();

    // A probe that was frozen in flight would fail, and end the trial. A new one replaces it, in case no call is sent.
    if (!store.isServerless) this.#prober.probeAfter(MAX_PROBE_DELAY_MS);
  }

  /** Stops the probes for good, including one in flight. */
  stop(): void {
    this.#prober.stop();
    this.#stopFreezeWatch();
    this.diagnosis.stop();
  }

  // The results of calls

  countSuccess(generation: number, sentAt = this.#options.clock.now()): void {
    if (!this.#isCurrentResult(generation)) return;
    if (this.#state === "trial") this.#close();

    this.#answeredAt = sentAt;
    this.#failureRate.recordSuccess(sentAt);
    this.#probeSchedule.recordSuccess();
    this.diagnosis.recordSuccess();
  }

  countFailure(generation: number, reason: string): void {
    if (!this.#isCurrentResult(generation)) return;

    this.#failureRate.recordFailure(this.#options.clock.now());
    if (this.#state === "trial" || this.#failureRate.shouldOpen) {
      this.#open(this.diagnosis.recentFailure ?? reason);
    }
  }

  /** Opens the circuit at once, as after a failed connection. */
  trip(reason: string): void {
    if (!this.isOpen) this.#open(reason);
  }

  /** Only calls since the last opening count, and only while calls may pass. Otherwise the probes decide. */
  #isCurrentResult(generation: number): boolean {
    return generation === this.#generation && !this.isOpen;
  }

  // Changes of state

  #open(failure: string): void {
    // Without probes, the circuit would never close again.
    if (this.#prober.isStopped) return;

    const wasClosed = !this.isOpen;
    const explanation = this.diagnosis.recordOpening(failure);
    const delayMs = this.#probeSchedule.planNext();
    this.#generation += 1;
    this.#changeState("open", explanation);

    const { roundTripMs } = explanation;
    if (wasClosed && roundTripMs !== undefined) this.diagnosis.warnOfSlowness(roundTripMs);

    // The timers start last, so that they count from the report even if a hook stalls the process.
    this.#startTimers(delayMs);
  }

  #startTimers(probeDelayMs: number): void {
    const { store } = this.#options;
    // A hook may have closed the limiter.
    if (store.isServerless || this.#prober.isStopped) return;

    this.#freezes ??= store.watchFreezes?.();
    this.#prober.probeAfter(probeDelayMs);
  }

  #stopFreezeWatch(): void {
    this.#freezes?.stop();
    this.#freezes = undefined;
  }

  #close(): void {
    this.#answeredAt = this.#options.clock.now();
    this.#prober.cancel();
    this.#stopFreezeWatch();
    this.#failureRate.reset();
    this.diagnosis.recordClosing();

    this.#changeState("closed");
    this.channel.queue.resume();
  }

  #changeState(state: CircuitState, { reason, roundTripMs }: Partial<Explanation> = {}): void {
    this.#state = state;

    const change = { node: this.server, timeoutMs: this.timeoutMs, state, reason };
    this.#options.telemetry?.onCircuitChange?.(roundTripMs ? { ...change, roundTripMs } : change);
  }
}
