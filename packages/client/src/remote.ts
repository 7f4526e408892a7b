// Makes a call at the service, and turns to the fallback if the service does not answer.

import {
  type Decision,
  type LimitChoice,
  type Limiter,
  type PolicyDescription,
  TidegateError,
} from "tidegate";
import {
  createSystemClock,
  guardTelemetry,
  type InternalTelemetry,
  Resender,
  reportCrossed,
  SERVICE_MESSAGES,
  type Timer,
  withWarnings,
} from "tidegate/internal";
import type { ClientSettings } from "./client-options.ts";
import { Mirror } from "./fallback/mirror.ts";
import { RETRY_MS } from "./fallback/uncounted.ts";
import { Batches } from "./network/batches.ts";
import { Endpoint } from "./network/endpoint.ts";
import { createCallQueue, QueuedCalls } from "./network/queued-calls.ts";
import { OutageHandler } from "./outage-handler.ts";
import { type BatchAnswer, isRejection, resultsIn } from "./protocol.ts";
import {
  type CallHandlers,
  type RemoteCall,
  readResult,
  toQueuedCall,
  toTidegateError,
} from "./remote-call.ts";
import { listIn, type RequestsBody } from "./request-bodies.ts";
import { createTiming, IS_PROCESS } from "./runtime/platform.ts";

/** The shortest time between two requests for the catalog of policies. */
const REFRESH_EVERY_US = 1_000 * RETRY_MS;

/** The service, as the methods of a client see it. A call passes through QueuedCalls and Batches to an Endpoint. */
export class Remote {
  /** The client's copy of the policies, which also decides during an outage. */
  readonly mirror: Mirror;
  readonly telemetry: InternalTelemetry;
  /** Retries the settlements that got no answer. */
  readonly resender: Resender;
  readonly #outage: OutageHandler;
  readonly #batches: Batches;
  readonly #calls: QueuedCalls;
  readonly #clock = createSystemClock();
  /** The earliest time at which describe() may ask the service for its policies again. */
  #refreshAtUs = 0;
  #closing: Promise<void> | undefined;

  constructor(settings: ClientSettings, timer: Timer) {
    const timing = createTiming();
    // One for each endpoint: after its first warning, it is silent until the outage ends.
    const createTelemetry = () =>
      withWarnings(guardTelemetry(settings.telemetry ?? {}), this.#clock, SERVICE_MESSAGES);
    const endpoints = settings.urls.map(
      (url) => new Endpoint(url, settings, timing, createTelemetry()),
    );

    this.telemetry = createTelemetry();
    this.resender = new Resender({
      timer,
      clock: this.#clock,
      warn: (warning) => this.telemetry.onWarning?.(warning),
      // An edge runtime cancels the timers of a request when its response is sent, so nothing can wait for a retry.
      maxBytes: IS_PROCESS ? undefined : 0,
    });
    const answeredAt = () => Math.max(...endpoints.map(({ circuit }) => circuit.answeredAt));
    this.mirror = new Mirror(settings, this.telemetry, answeredAt);
    this.#outage = new OutageHandler(this.mirror, endpoints);

    const { timeoutMs } = settings;
    const queue = createCallQueue(timeoutMs, timing, this.telemetry);
    const context = { mirror: this.mirror, timing, queue };
    this.#batches = new Batches(endpoints, context, timeoutMs);
    this.#calls = new QueuedCalls(this.#batches, timeoutMs, context);
  }

  requireOpen(): void {
    if (this.#closing !== undefined) {
      throw new TidegateError("LIMITER_CLOSED", "the limiter is closed");
    }
  }

  /** Makes a call. `Result` is the type that the service returns for its method. */
  call<Result>(call: RemoteCall, handlers?: CallHandlers<Result>): Promise<Result> {
    this.requireOpen();
    return this.callEvenIfClosing(call, handlers);
  }

  /** Like `call`, for settlements and extensions, which may still be under way when the client closes. */
  async callEvenIfClosing<Result>(
    call: RemoteCall,
    handlers: CallHandlers<Result> = {},
  ): Promise<Result> {
    const queued = toQueuedCall(call, handlers);
    const { requests } = queued;
    const sentAtUs = this.#clock.now();

    let answer: BatchAnswer;
    try {
      answer = await this.#calls.send(queued);
    } catch (error) {
      return this.#outage.handle(error, requests, handlers);
    }

    if (answer.problem !== undefined) {
      const error = toTidegateError(answer.problem);
      // A service that is overloaded or stopping has taken nothing, so the fallback may decide.
      if (isRejection(answer.problem)) return this.#outage.handle(error, requests, handlers);
      throw error;
    }

    this.mirror.rememberOverrides(requests, answer);
    if (handlers.fallback !== undefined) this.mirror.observe(requests, answer, sentAtUs);
    this.#reportThresholds(answer);
    return readResult(call, answer) as Result;
  }

  #reportThresholds(answer: BatchAnswer): void {
    if (this.telemetry.onThreshold === undefined) return;
    for (const result of resultsIn(answer)) reportCrossed(this.telemetry, result);
  }

  /** Changes a reservation in the fallback. Returns undefined if the fallback has not granted it. */
  async changeInFallback<Result>(
    change: (local: Limiter) => Promise<Result>,
  ): Promise<Result | undefined> {
    this.requireOpen();
    try {
      return this.#outage.hasDecided ? await change(this.mirror.limiter) : undefined;
    } catch {
      // The fallback rejects a reservation that it does not hold.
      return undefined;
    }
  }

  /** Reports a decision to the telemetry, with the cost of the request that it describes. */
  report(decision: Decision, body: RequestsBody): void {
    if (this.telemetry.onDecision === undefined) return;

    const request = listIn(body).find(({ policy = decision.policy }) => policy === decision.policy);
    // The hook takes one number, so a cost in several units, such as { token: 500 }, is reported as one request.
    const cost = typeof request?.cost === "number" ? request.cost : 1;
    this.telemetry.onDecision(decision, cost);
  }

  /** See Limiter.describe(). */
  describe(policy: string, key?: string, choice?: LimitChoice): PolicyDescription {
    try {
      return this.mirror.describe(policy, key, choice);
    } catch (error) {
      // The policy may be new. A middleware makes no call for it, so no answer would bring the new catalog.
      this.#refreshCatalogIfDue();
      throw error;
    }
  }

  #refreshCatalogIfDue(): void {
    if (this.#clock.steady() < this.#refreshAtUs) return;
    this.#refreshAtUs = this.#clock.steady() + REFRESH_EVERY_US;
    this.ping().catch(() => undefined);
  }

  async ping(): Promise<void> {
    this.requireOpen();
    await this.#batches.ping();
  }

  close(): Promise<void> {
    this.#closing ??= this.resender.close().then(() => this.#calls.close());
    return this.#closing;
  }
}
