// Makes a call at the service, and turns to the fallback if the service does not answer.

import {
  type CheckRequest,
  type Decision,
  type Held,
  type KeyStatus,
  type LimitChoice,
  type Limiter,
  type PolicyDescription,
  TidegateError,
} from "tidegate";
import {
  createSystemClock,
  guardTelemetry,
  holdsPermits,
  type InternalTelemetry,
  isUnavailable,
  OVERLOADED,
  type QueueHints,
  Resender,
  reportCrossed,
  SERVICE_MESSAGES,
  type Timer,
  withWarnings,
} from "tidegate/internal";
import { Batches, UnavailableError } from "./batches.ts";
import type { ClientSettings } from "./client-options.ts";
import { Endpoint } from "./endpoint.ts";
import { Mirror } from "./mirror.ts";
import { type BatchAnswer, isRejection, resultsIn, type ServiceProblem } from "./protocol.ts";
import { createCallQueue, type QueuedCall, QueuedCalls } from "./queued-calls.ts";
import { listIn, type RequestsBody } from "./request-bodies.ts";
import { createTiming, IS_PROCESS } from "./runtime/platform.ts";
import { RETRY_MS } from "./uncounted.ts";

const GRANTED_BY = Symbol("origin");

/** A reservation with the URL that granted it, unless that is the first. A copy keeps the symbol; JSON does not. */
type GrantedHeld = Held & { [GRANTED_BY]?: string };

/** A call of the method with this name. */
export interface RemoteCall {
  readonly method: keyof Limiter;
  readonly body: RequestsBody;
}

/** By request: a denial because of overload, or the one that a peek at another endpoint has found. */
export type RequestDenials = readonly (Decision | undefined)[];

export interface CallHandlers<Result> extends QueueHints {
  /** Decides without the service. Without it, the call rejects with STORE_UNAVAILABLE. */
  readonly fallback?: (denials: RequestDenials) => Promise<Result>;
  /** Makes a change in the client's memory, if the service is unavailable and the policy's fallback is "local". */
  readonly local?: () => Promise<Result>;
  /** Receives a result that arrives after the timeout; undefined if the call was sent, and none will arrive. */
  readonly late?: ((result: Result | undefined) => void) | undefined;
  /** The reservation that the call changes. The node that granted it may be the only one that has its permits. */
  readonly held?: GrantedHeld;
}

/** The service, as the methods of a client see it. A call passes through QueuedCalls and Batches to an Endpoint. */
export class Remote {
  /** The client's copy of the policies, which also decides during an outage. */
  readonly mirror: Mirror;
  readonly telemetry: InternalTelemetry;
  /** Retries the settlements that got no answer. */
  readonly resender: Resender;
  /** Whether the fallback has decided a call, and so may hold units. */
  #hasFallenBack = false;
  readonly #batches: Batches;
  readonly #calls: QueuedCalls;
  readonly #clock = createSystemClock();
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
      // An edge runtime cancels the timers of a request when its response is sent.
      maxBytes: IS_PROCESS ? undefined : 0,
    });
    this.mirror = new Mirror(settings, this.telemetry);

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
    return this.send(call, handlers);
  }

  /** Like `call`, but also while the client closes. */
  async send<Result>(call: RemoteCall, handlers: CallHandlers<Result> = {}): Promise<Result> {
    const queued = toQueuedCall(call, handlers);
    const { requests } = queued;
    const sentAtUs = this.#clock.now();

    let answer: BatchAnswer;
    try {
      answer = await this.#calls.send(queued);
    } catch (error) {
      return this.#fallBack(error, requests, handlers);
    }

    if (answer.problem !== undefined) {
      const error = toTidegateError(answer.problem);
      // A service that is overloaded or stopping has taken nothing, so the fallback may decide.
      if (isRejection(answer.problem)) return this.#fallBack(error, requests, handlers);
      throw error;
    }

    this.mirror.rememberOverrides(requests, answer);
    if (handlers.fallback !== undefined) this.mirror.observe(answer, sentAtUs);
    this.#reportThresholds(answer);
    return readResult(call, answer) as Result;
  }

  /** Handles a call that has failed without the service, or rethrows its error. */
  async #fallBack<Result>(
    error: unknown,
    requests: readonly CheckRequest[],
    { local, fallback }: CallHandlers<Result>,
  ): Promise<Result> {
    if (!isUnavailable(error)) throw error;

    const isOutage = error !== OVERLOADED;
    if (local !== undefined && isOutage && this.mirror.isLocal(requests[0]?.policy)) return local();
    if (fallback === undefined) throw error;

    this.#throwIfUnauthorized();
    this.#hasFallenBack = true;
    const denials = await Promise.all(requests.map((request) => this.#findDenial(request, error)));
    return fallback(denials);
  }

  /** A client with a wrong token never gets the policies, so its fallback would allow everybody for ever. */
  #throwIfUnauthorized(): void {
    if (this.mirror.version !== undefined) return;

    const rejecting = this.#batches.endpoints.find(({ rejection }) => rejection !== undefined);
    if (rejecting === undefined) return;
    const message = `the service at ${rejecting.url} rejects the client (${rejecting.rejection})`;
    throw new TidegateError("INVALID_REQUEST", message, { field: "token" });
  }

  #reportThresholds(answer: BatchAnswer): void {
    if (this.telemetry.onThreshold === undefined) return;
    for (const result of resultsIn(answer)) reportCrossed(this.telemetry, result);
  }

  /** Changes a reservation in the fallback. Returns undefined if the fallback has not granted it. */
  async inFallback<Result>(
    change: (local: Limiter) => Promise<Result>,
  ): Promise<Result | undefined> {
    this.requireOpen();
    try {
      return this.#hasFallenBack ? await change(this.mirror.limiter) : undefined;
    } catch {
      return undefined;
    }
  }

  /** Reports a decision to the telemetry, with the cost of the request that it describes. A cost by unit counts 1. */
  report(decision: Decision, body: RequestsBody): void {
    if (this.telemetry.onDecision === undefined) return;

    const request = listIn(body).find(({ policy = decision.policy }) => policy === decision.policy);
    this.telemetry.onDecision(decision, typeof request?.cost === "number" ? request.cost : 1);
  }

  /** A call whose answer was lost is not sent again. A peek charges nothing, and still finds a key that is denied. */
  async #findDenial(request: CheckRequest, error: unknown): Promise<Decision | undefined> {
    if (error === OVERLOADED) return this.mirror.denyOverload(request);

    const answer = error instanceof UnavailableError ? await error.peek(request) : undefined;
    if (answer?.result === undefined) return undefined;

    this.mirror.rememberOverrides([request], answer);
    return denialOf(answer.result as KeyStatus);
  }

  /** See Limiter.describe(). */
  describe(policy: string, key?: string, choice?: LimitChoice): PolicyDescription {
    try {
      return this.mirror.describe(policy, key, choice);
    } catch (error) {
      // The policy may be new. A middleware makes no call for it, so no answer would bring the new catalog.
      if (this.#clock.steady() >= this.#refreshAtUs) {
        this.#refreshAtUs = this.#clock.steady() + 1_000 * RETRY_MS;
        this.ping().catch(() => undefined);
      }
      throw error;
    }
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

function toQueuedCall<Result>(call: RemoteCall, handlers: CallHandlers<Result>): QueuedCall {
  const { fallback, late, held, maxQueueMs } = handlers;
  return {
    call,
    requests: listIn(call.body),
    isChange: fallback === undefined,
    isUrgent: call.method === "extend" || (held !== undefined && holdsPermits(held)),
    url: held?.[GRANTED_BY],
    late: late === undefined ? undefined : withoutProblems(late),
    maxQueueMs,
  };
}

function withoutProblems<Result>(late: (result: Result | undefined) => void) {
  return ({ result, problem }: BatchAnswer): void => {
    if (problem === undefined) late(result as Result | undefined);
  };
}

/** Returns the result of an answer, completed in place with what JSON cannot carry. */
function readResult({ method }: RemoteCall, { result, url }: BatchAnswer): unknown {
  if (method === "reserve" && url !== undefined) (result as GrantedHeld)[GRANTED_BY] = url;

  // After the denial of a list, the parts that were not decided are null in JSON.
  if (hasParts(result)) {
    for (const [index, part] of result.parts.entries()) result.parts[index] = part ?? undefined;
  }
  return result;
}

function hasParts(result: unknown): result is { parts: unknown[] } {
  if (typeof result !== "object" || result === null) return false;
  return "parts" in result && Array.isArray(result.parts);
}

/** Returns the decision of a peek if it is a denial. */
function denialOf(status: KeyStatus): Decision | undefined {
  const { limits, plan, override, estimated, ...decision } = status;
  return decision.allowed ? undefined : decision;
}

function toTidegateError({ status, detail, field }: ServiceProblem): TidegateError {
  if (status >= 500) return new TidegateError("STORE_UNAVAILABLE", detail, { field });
  if (status === 404) return new TidegateError("UNKNOWN_POLICY", detail, { field });
  return new TidegateError("INVALID_REQUEST", detail, { field });
}
