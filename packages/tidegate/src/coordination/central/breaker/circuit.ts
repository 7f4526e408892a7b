// Circuit breakers: a circuit stops the calls to a store node that does not answer, and probes the node until it does.
// Probes are separate calls on a timer, so no request waits for one; only with a serverless store are requests the
// probes. There is a circuit for each node and timeout, so neither a failed shard nor a policy with a short timeout
// affects the others. Source: M. Nygard, "Release It!", 2007.

import { reasonOf, type TidegateError, unavailable } from "../../../errors.ts";
import { MAX_TIMEOUT_MS } from "../../../policy/policy.ts";
import type { Random } from "../../../ports/random.ts";
import type { StoreConnection } from "../../../ports/shared-store.ts";
import type { CircuitState, InternalTelemetry } from "../../../ports/telemetry.ts";
import { BACKGROUND } from "../../../ports/timer.ts";
import { createBackgroundTimeout } from "../queue/background-timeout.ts";
import { CallQueue, type CallQueueOptions } from "../queue/call-queue.ts";
import type { ResultCounter, Timing } from "../queue/tick.ts";
import { NoAnswerError, type TimedCall, Timeout, withinTimeout } from "../queue/timeout.ts";
import { FailureReport } from "./failure-report.ts";

/** Consecutive ticks with failures that open the circuit, and late answers that are worth a warning. */
const CONSECUTIVE = 5;
/** Share of failed calls that opens it too, among at least CALLS_MIN calls in the last 5 to 10 s. */
const SHARE = 0.5;
/** Share of failed calls from which late answers are worth a warning, even if the circuit stays closed. */
const WARN_SHARE = 0.1;
const CALLS_MIN = 20;
const SPAN_US = 5_000_000;

/** The longest delay before the first probe, and before later ones. The latter bounds the time to detect a recovery. */
const PROBE_MS_MIN = 100;
const PROBE_MS_MAX = 500;
/** With `restsWhenIdle`: after this many probes without a call, they no longer overlap, so the process can end. */
const IDLE_PROBES = 8;
const RESTING_PROBE_MS = 4_000;
/** With a serverless store, callers wait for the probes. So the delay may grow to this many timeouts. */
const TRIAL_TIMEOUTS = 4;

/**
 * Number of unanswered probes at which most others are skipped. A client that the application provides may queue them
 * during an outage, and send them all when it is over.
 */
const MAX_UNANSWERED = 8;
/** Probes skipped for each one still sent, about every half minute. The unanswered ones may never get an answer. */
const SKIPPED = 59;

/** Shortest time between two warnings about late answers, for a store that is sometimes in time. */
const WARN_EVERY_US = 60_000_000;

/** For how long a late answer shows that the store is only slow. The next probe is answered within that time. */
const SLOW_US = 1_000 * (PROBE_MS_MAX + MAX_TIMEOUT_MS);

export interface CircuitOptions
  extends Timing,
    Pick<CallQueueOptions, "maxQueueMs" | "queues" | "awaitsCredit"> {
  readonly store: StoreConnection;
  readonly telemetry: InternalTelemetry | undefined;
  readonly random: Random;
  /** The shortest timeout of all calls to the store. Default: the timeout of the circuit. */
  readonly shortestTimeoutMs?: () => number;
}

/** The circuit to one node, for one timeout. */
export class Circuit implements ResultCounter {
  /** The node is called only if the state is "closed". */
  state: CircuitState = "closed";
  /** Increases whenever the circuit opens. Results of calls from an earlier generation are out of date and ignored. */
  generation = 0;
  /** Error message of the call or probe that opened the circuit last. */
  reason = "";
  /** Timeout of all calls to the node. */
  timeout: Timeout;
  /** Shared by all circuits of the node: the load of one delays the calls of the others. */
  queue: CallQueue;
  /** Probes since the last call. */
  #idleProbes = 0;
  readonly node: string;
  readonly timeoutMs: number;
  readonly #options: CircuitOptions;
  readonly #failures: FailureReport;
  #consecutive = 0;
  #span = { good: 0, bad: 0 };
  #spanBefore = { good: 0, bad: 0 };
  #spanStartUs = 0;
  /** Probes since the last successful call. The delay grows with each, up to #maxDelayMs. */
  #probes = 0;
  readonly #maxDelayMs: number;
  /** Whether the next result of a call decides the state. */
  #isTrial = false;
  #probeAtUs = 0;
  #cancelProbe: (() => void) | undefined;
  #probe: TimedCall<void> | undefined;
  /** Probes without an answer, including those past their timeout. */
  #unanswered = 0;
  /** Consecutive probes that were skipped. */
  #skipped = 0;
  #stopped = false;
  /** Late answers since the last one in time. */
  #late = 0;
  /** When the first of them arrived. */
  #lateSince = 0;
  /** When late answers may be reported again. Infinity while the circuit stays open after a report. */
  #warnAt = Number.NEGATIVE_INFINITY;
  /** The store's last result, if that was an answer too late for a check, but in time for a background call. */
  #slowAnswer: { readonly at: number; readonly tookMs: number } | undefined;
  #hasSucceeded = false;
  #background: Timeout | undefined;

  constructor(node: string, timeoutMs: number, options: CircuitOptions, queue?: CallQueue) {
    this.node = node;
    this.timeoutMs = timeoutMs;
    this.#options = options;
    const trialMs = options.store.isServerless ? TRIAL_TIMEOUTS * timeoutMs : 0;
    this.#maxDelayMs = Math.max(PROBE_MS_MAX, trialMs);
    this.#failures = new FailureReport(node, options);
    this.queue = queue ?? this.#createQueue();
    this.timeout = new Timeout(timeoutMs, { ...options, load: this.queue }, this);
  }

  #createQueue(): CallQueue {
    const { shortestTimeoutMs = () => this.timeoutMs, telemetry } = this.#options;
    return new CallQueue({ ...this.#options, shortestTimeoutMs, shed: () => telemetry?.shed?.() });
  }

  get background(): Timeout {
    this.#background ??= createBackgroundTimeout(this, this.timeoutMs, {
      ...this.#options,
      load: this.queue,
    });
    return this.#background;
  }

  get isOpen(): boolean {
    return this.state !== "closed";
  }

  /** Whether the node gets no checks, but still background calls, because it answers within their timeout. */
  get isOnlySlow(): boolean {
    return this.isOpen && this.#slowMs !== undefined;
  }

  /** Whether the node gets no calls at all. */
  get isUnreachable(): boolean {
    return this.isOpen && this.#slowMs === undefined;
  }

  /** The round trip of a node that answers, but too late for checks. */
  get #slowMs(): number | undefined {
    const answer = this.#slowAnswer;
    return answer && Math.abs(this.#options.clock.now() - answer.at) < SLOW_US
      ? answer.tookMs
      : undefined;
  }

  /** Separates the next call from all earlier ones: they share neither a timer nor a queue. */
  separate(): void {
    this.queue = this.#createQueue();
    this.timeout = new Timeout(this.timeoutMs, { ...this.#options, load: this.queue }, this);
  }

  /** Call it for each call. If the probes rest, the next one is sent now. */
  wake(): void {
    const isResting = this.#idleProbes > IDLE_PROBES && this.state === "open" && !this.#stopped;
    this.#idleProbes = 0;
    if (!isResting) return;
    this.#cancelProbe?.();
    void this.#sendProbe();
  }

  /** A serverless store has no timer for a probe. So when one is due, calls are sent again until one has a result. */
  beginTrialIfDue(): void {
    if (this.state !== "open") return;
    const leftUs = this.#probeAtUs - this.#options.clock.now();
    if (leftUs > 0 && leftUs <= 1_000 * this.#maxDelayMs) return;
    this.#change("half-open", undefined);
    this.state = "closed";
    this.#isTrial = true;
  }

  /** Milliseconds until the next probe; 0 if the circuit is closed or a probe is in flight. */
  get untilProbeMs(): number {
    if (this.state !== "open") return 0;
    const leftUs = this.#probeAtUs - this.#options.clock.now();
    // If the clock was stepped back, the difference is too large.
    return Math.min(Math.max(Math.ceil(leftUs / 1_000), 0), this.#maxDelayMs);
  }

  /** Creates the error for a call that is not sent, because the node is unavailable. */
  openError(): TidegateError {
    const where = this.node === "" ? "the store" : `the store's node ${this.node}`;
    const next =
      this.state === "open" ? `next probe in at most ${this.untilProbeMs} ms` : "probe in flight";
    return unavailable(`${where} is unavailable (${this.reason}); ${next}`, this.reason);
  }

  /** Counts a call that the node answered. Background calls can pass an open circuit, but do not count then. */
  succeeded(generation: number, startedAt = this.#options.clock.now()): void {
    if (generation !== this.generation || this.isOpen) return;
    if (this.#isTrial) this.#close();
    this.#consecutive = 0;
    this.#late = 0;
    this.#probes = 0;
    this.#hasSucceeded = true;
    this.#slowAnswer = undefined;
    const age = startedAt - this.#spanStartUs;
    // The call may have begun before this span. A larger difference means that the clock was stepped back.
    if (age >= SPAN_US || age < -SPAN_US) this.#beginSpan(age);
    this.#span.good += 1;
  }

  /** Counts a call that failed. */
  failed(generation: number, reason: string): void {
    if (generation !== this.generation || this.state !== "closed") return;
    this.#consecutive += 1;
    const age = this.#options.clock.now() - this.#spanStartUs;
    if (age >= SPAN_US || age < 0) this.#beginSpan(age);
    this.#span.bad += 1;
    if (this.#isTrial || this.#consecutive >= CONSECUTIVE || this.#hasFailed(SHARE))
      this.#open(this.#failures.reason ?? reason);
  }

  /** Logs the reason of a degraded answer. While the circuit is open, its changes do that. */
  report(error: Error, isLate = false): void {
    const { store, clock } = this.#options;
    if (!(error instanceof NoAnswerError)) this.#slowAnswer = undefined;
    // The first checks of a distant store can open the circuit before any of them is answered.
    else if (
      !this.#hasSucceeded &&
      this.generation === 0 &&
      (store.roundTripMs ?? 0) > this.timeoutMs
    )
      this.#slowAnswer ??= { at: clock.now(), tookMs: store.roundTripMs! };
    if (this.state !== "closed" || this.#stopped) return;
    if (isLate) this.#failures.explain(reasonOf(error));
    else this.#failures.add(reasonOf(error), error instanceof NoAnswerError);
  }

  /** Whether at least this share of the last calls has failed. */
  #hasFailed(share: number): boolean {
    const good = this.#span.good + this.#spanBefore.good;
    const bad = this.#span.bad + this.#spanBefore.bad;
    return good + bad >= CALLS_MIN && bad >= CONSECUTIVE && bad >= share * (good + bad);
  }

  /** Opens the circuit, without waiting for more failures: no call could succeed. */
  unreachable(reason: string): void {
    if (this.state === "closed") this.#open(reason);
  }

  /**
   * Warns if the store does answer, but too late: so often that the circuit is open, or in a tenth of the calls. At
   * most once for each time that the circuit opens, and once a minute.
   */
  answeredLate(startedAt: number): void {
    const now = this.#options.clock.now();
    const tookMs = Math.ceil((now - startedAt) / 1_000);
    if (tookMs > this.timeoutMs && tookMs <= MAX_TIMEOUT_MS) this.#slowAnswer = { at: now, tookMs };
    if (this.#late === 0) this.#lateSince = now;
    this.#late += 1;
    // After an outage, a client sends all calls that it has queued. Only a later call shows that the store is slow.
    const isStillSlow = this.#late >= CONSECUTIVE && startedAt >= this.#lateSince;
    const isClosed = this.state === "closed";
    // A few late answers may only have waited for a new connection. Above MAX_TIMEOUT_MS, no timeout would help.
    const isOften = isClosed ? this.#hasFailed(WARN_SHARE) : isStillSlow;
    if (isOften && tookMs <= MAX_TIMEOUT_MS) this.#warnOfSlowness(tookMs);
  }

  #warnOfSlowness(tookMs: number): void {
    const { clock, telemetry } = this.#options;
    const now = clock.now();
    if (now < this.#warnAt) return;
    this.#warnAt = this.state === "closed" ? now + WARN_EVERY_US : Number.POSITIVE_INFINITY;
    const enoughMs = Math.min(Math.ceil(tookMs / 5) * 10, MAX_TIMEOUT_MS);
    const message =
      `The shared store answered after ${tookMs} ms. The timeout is ${this.timeoutMs} ms, so onStoreFailure ` +
      `applies instead. If the store is that slow or far away, set the policy's timeout to "${enoughMs}ms", or use a ` +
      "closer store.";
    telemetry?.onWarning?.({ code: "TIDEGATE_STORE_SLOW", message });
  }

  /** Stops the probes, including one in flight. */
  stop(): void {
    this.#stopped = true;
    this.#failures.flush();
    this.#cancelProbe?.();
    this.#probe?.end(new Error("the circuit was stopped"));
  }

  /** Begins the next 5 s of counts, if these are over. */
  #beginSpan(age: number): void {
    const isNext = age >= 0 && age < 2 * SPAN_US;
    this.#spanBefore = isNext ? this.#span : { good: 0, bad: 0 };
    this.#span = { good: 0, bad: 0 };
    this.#spanStartUs += isNext ? SPAN_US : age;
  }

  #open(reason: string): void {
    // Without probes, the circuit would never close again.
    if (this.#stopped) return;
    this.generation += 1;
    this.#failures.opened(reason);
    const slowMs = this.#slowMs;
    const wasClosed = this.state === "closed";
    this.reason = slowMs === undefined ? reason : this.#describeAnswer(slowMs);
    const { clock, random, timer, store } = this.#options;
    const ceiling = Math.min(PROBE_MS_MIN * 2 ** Math.min(this.#probes, 8), this.#maxDelayMs);
    const rests = store.restsWhenIdle && this.#idleProbes++ >= IDLE_PROBES;
    const delayMs = rests ? RESTING_PROBE_MS : Math.ceil(ceiling * (0.5 + 0.5 * random.next()));
    this.#probes += 1;
    this.#probeAtUs = clock.now() + delayMs * 1_000;
    this.#change("open", this.reason, slowMs);
    if (wasClosed && slowMs !== undefined) this.#warnOfSlowness(slowMs);
    // The delay counts from the report, also if the process stalls. A hook may have closed the limiter.
    if (!this.#stopped && !store.isServerless)
      this.#cancelProbe = timer.after(delayMs, () => void this.#sendProbe(), BACKGROUND);
  }

  async #sendProbe(): Promise<void> {
    this.#change("half-open", undefined);
    try {
      if (this.#unanswered >= MAX_UNANSWERED && this.#skipped < SKIPPED) {
        this.#skipped += 1;
        throw new Error(`no answer to ${this.#unanswered} probes yet`);
      }
      this.#skipped = 0;
      const connecting = this.#options.store.connecting();
      if (connecting !== undefined) await connecting;
      this.#probe = withinTimeout(this.timeoutMs, this.#options, () => this.#ping());
      await this.#probe.answer;
    } catch (error) {
      // The ping goes on after the timeout, and sets the reason when it ends.
      this.#open(error instanceof NoAnswerError ? this.reason : reasonOf(error));
      return;
    }
    if (!this.#stopped) this.#close();
  }

  #close(): void {
    this.#isTrial = false;
    this.#slowAnswer = undefined;
    this.#consecutive = 0;
    this.#late = 0;
    this.#span = { good: 0, bad: 0 };
    this.#spanBefore = { good: 0, bad: 0 };
    if (this.#warnAt === Number.POSITIVE_INFINITY) {
      this.#warnAt = this.#options.clock.now() + WARN_EVERY_US;
    }
    this.#change("closed", undefined);
    this.queue.resume();
  }

  async #ping(): Promise<void> {
    const { clock, store } = this.#options;
    const startedAt = clock.now();
    this.#unanswered += 1;
    try {
      await store.ping(this.node);
    } catch (error) {
      this.reason = reasonOf(error);
      this.#slowAnswer = undefined;
      throw error;
    } finally {
      this.#unanswered -= 1;
    }
    const tookUs = clock.now() - startedAt;
    this.reason = this.#describeAnswer(Math.ceil(tookUs / 1_000));
    if (tookUs > this.timeoutMs * 1_000) this.answeredLate(startedAt);
  }

  #describeAnswer(tookMs: number): string {
    return `an answer after ${tookMs} ms, and the timeout is ${this.timeoutMs} ms`;
  }

  #change(state: CircuitState, reason: string | undefined, roundTripMs?: number): void {
    this.state = state;
    const change = { node: this.node, timeoutMs: this.timeoutMs, state, reason };
    this.#options.telemetry?.onCircuitChange?.(roundTripMs ? { ...change, roundTripMs } : change);
  }
}
