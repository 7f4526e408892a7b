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
import { denialOf, Mirror } from "./mirror.ts";
import { type BatchAnswer, isRejection, type ServiceProblem } from "./protocol.ts";
import { QueuedCalls } from "./queued-calls.ts";
import { listIn, type RequestsBody } from "./request-bodies.ts";
import { createTiming, IS_PROCESS } from "./runtime/platform.ts";
import { RETRY_MS } from "./uncounted.ts";

/** A field of a reservation: the endpoint that granted it, unless that is the first. A copy keeps it; JSON does not. */
const ORIGIN = Symbol("origin");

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
  readonly held?: Held;
}

export class Remote {
  readonly mirror: Mirror;
  readonly telemetry: InternalTelemetry;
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
    const context = { mirror: this.mirror, timing, busyAnswers: () => this.#calls.busyAnswers };
    this.#batches = new Batches(endpoints, context, settings.timeoutMs);
    this.#calls = new QueuedCalls(this.#batches, settings.timeoutMs, context, this.telemetry);
  }

  requireOpen(): void {
    if (this.#closing !== undefined)
      throw new TidegateError("LIMITER_CLOSED", "the limiter is closed");
  }

  call<Result>(call: RemoteCall, handlers?: CallHandlers<Result>): Promise<Result> {
    this.requireOpen();
    return this.send(call, handlers);
  }

  /** Like `call`, but also while the client closes. */
  async send<Result>(
    call: RemoteCall,
    { fallback, local, late, held, maxQueueMs }: CallHandlers<Result> = {},
  ): Promise<Result> {
    const requests = listIn(call.body);
    const receiveLate =
      late && (({ result, problem }: BatchAnswer) => problem || late(result as Result));
    const askedAt = this.#clock.now();
    let answer: BatchAnswer;
    try {
      const url = held && Reflect.get(held, ORIGIN);
      answer = await this.#calls.send({
        call,
        requests,
        isChange: !fallback,
        isUrgent: call.method === "extend" || Object(held).permitTtlMs > 0,
        url,
        late: receiveLate,
        maxQueueMs,
      });
      if (isRejection(answer.problem)) throw toTidegateError(answer.problem!);
    } catch (error) {
      const isDown = isUnavailable(error) && error !== OVERLOADED;
      if (local && isDown && this.mirror.isLocal(requests[0]!.policy)) return local();
      if (fallback === undefined || !isUnavailable(error)) throw error;
      // Without policies, the fallback would allow everybody for ever.
      const rejecting = this.#batches.endpoints.find(({ rejection }) => rejection !== undefined);
      if (rejecting && this.mirror.version === undefined) {
        const message = `the service at ${rejecting.url} rejects the client (${rejecting.rejection})`;
        throw new TidegateError("INVALID_REQUEST", message, { field: "token" });
      }
      this.#hasFallenBack = true;
      return fallback(
        await Promise.all(requests.map((request) => this.#findDenial(request, error))),
      );
    }
    if (answer.problem !== undefined) throw toTidegateError(answer.problem);
    this.mirror.remember(requests, answer);
    if (fallback !== undefined) this.mirror.observe(answer, askedAt);
    if (this.telemetry.onThreshold !== undefined)
      for (const result of [answer.result].flat()) reportCrossed(this.telemetry, Object(result));
    if (answer.url && call.method === "reserve") Reflect.set(answer.result!, ORIGIN, answer.url);
    const { parts } = Object(answer.result) as { parts?: (Decision | null | undefined)[] };
    // JSON has null for undefined.
    for (const [index, part] of parts?.entries() ?? []) parts![index] = part ?? undefined;
    return answer.result as Result;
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

  /** Reports a decision with the cost of its own request. A cost by unit counts 1. */
  reported<Result extends Decision>(decision: Result, body: RequestsBody): Result {
    if (this.telemetry.onDecision === undefined) return decision;
    const { cost } =
      listIn(body).find(({ policy = decision.policy }) => policy === decision.policy) ?? {};
    this.telemetry.onDecision(decision, typeof cost === "number" ? cost : 1);
    return decision;
  }

  /** A call whose answer was lost is not sent again. A peek charges nothing, and still finds a key that is denied. */
  async #findDenial(request: CheckRequest, error: unknown): Promise<Decision | undefined> {
    if (error === OVERLOADED) return this.mirror.shed(request);
    const answer = error instanceof UnavailableError ? await error.peek(request) : undefined;
    if (answer?.result === undefined) return undefined;
    this.mirror.remember([request], answer);
    return denialOf(answer.result as KeyStatus);
  }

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

function toTidegateError({ status, detail, field }: ServiceProblem): TidegateError {
  const code =
    status >= 500 ? "STORE_UNAVAILABLE" : status === 404 ? "UNKNOWN_POLICY" : "INVALID_REQUEST";
  return new TidegateError(code, detail, { field });
}
