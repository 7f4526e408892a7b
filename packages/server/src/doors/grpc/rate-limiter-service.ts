// tidegate.v1.RateLimiter: decodes a request, calls the limiter, and encodes the response.

import type { Limiter } from "tidegate";
import type { Access, Requests } from "../../access/access.ts";
import type { Timers } from "../../base/timers.ts";
import { statusOf } from "../../net/http2/error-status.ts";
import type { Method, ServerCall } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import type { ServiceTelemetry } from "../../node/service-telemetry.ts";
import type { EndSpan, Tracing } from "../../telemetry/tracing.ts";
import {
  decodeBatchRequest,
  decodeCheckRequest,
  decodeEveryRequest,
  decodeHeldRequest,
  decodeReserveRequest,
  decodeSettleRequest,
  decodeStatusRequest,
} from "./read-requests.ts";
import {
  encodeDecision,
  encodeDecisions,
  encodeDone,
  encodeOnlyDecision,
  encodePermit,
  encodeReservation,
  encodeSettlement,
  encodeStatus,
} from "./write-responses.ts";

/** Full name of the service. */
export const RATE_LIMITER_SERVICE = "tidegate.v1.RateLimiter";

export interface RateLimiterServiceOptions {
  readonly limiter: Limiter;
  readonly access: Access;
  readonly telemetry: ServiceTelemetry;
  readonly tracing?: Tracing | undefined;
  readonly timers: Timers;
  /** Receives errors that no request caused. */
  readonly unexpected: (error: unknown) => void;
}

/** The methods that need the right `check`. All others need `hold`. */
const CHECKS = ["CheckLimit", "GetStatus", "CheckLimits", "CheckEvery"];

const METHODS = [
  method("CheckLimit", decodeCheckRequest, encodeDecision, (limiter, request) => {
    return limiter.check(request);
  }),
  method("GetStatus", decodeStatusRequest, encodeStatus, (limiter, request) => {
    return limiter.peek(request);
  }),
  method("CheckLimits", decodeBatchRequest, encodeDecisions, (limiter, requests) => {
    return limiter.checkAll(requests);
  }),
  method("CheckEvery", decodeEveryRequest, encodeOnlyDecision, (limiter, { requests, id }) => {
    return limiter.checkEvery(requests, id === undefined ? {} : { id });
  }),
  method("Reserve", decodeReserveRequest, encodeReservation, (limiter, request) => {
    return limiter.reserve(request);
  }),
  method("Settle", decodeSettleRequest, encodeSettlement, (limiter, { held, actual }) => {
    return limiter.settle(held, actual);
  }),
  method("Refund", decodeCheckRequest, encodeOnlyDecision, (limiter, request) => {
    return limiter.refund(request);
  }),
  method("Acquire", decodeCheckRequest, encodePermit, (limiter, request) => {
    return limiter.acquire(request);
  }),
  method("Release", decodeHeldRequest, encodeDone, (limiter, permit) => limiter.release(permit)),
  method("Extend", decodeHeldRequest, encodeDone, (limiter, permit) => limiter.extend(permit)),
];

/** Returns the methods by path. */
export function createRateLimiterMethods(options: RateLimiterServiceOptions): [string, Method][] {
  return METHODS.map(({ name, create }) => [`/${RATE_LIMITER_SERVICE}/${name}`, create(options)]);
}

function method<Request extends Requests, Response>(
  name: string,
  decode: (bytes: Buffer) => Request,
  encode: (response: Response) => Buffer,
  ask: (limiter: Limiter, request: Request) => Promise<Response>,
) {
  const right = CHECKS.includes(name) ? "check" : "hold";
  const create = (options: RateLimiterServiceOptions): Method => {
    const { access, limiter, telemetry, tracing, timers, unexpected } = options;
    const observe = telemetry.timer("grpc", name);
    return {
      kind: "unary",
      handle(message: Buffer, call: ServerCall): void {
        const startedMs = timers.now();
        let endSpan: EndSpan | undefined;
        const fail = (error: unknown) => {
          const status = statusOf(error, unexpected);
          observe(timers.now() - startedMs);
          endSpan?.(status.code);
          call.end(status);
        };
        let request: Request;
        try {
          const caller = access.identify(call.socket, call.head);
          endSpan = tracing?.grpc(`${RATE_LIMITER_SERVICE}/${name}`, call.metadata);
          request = decode(message);
          access.require(caller, right, request);
        } catch (error) {
          fail(error);
          return;
        }
        ask(limiter, request).then((response) => {
          observe(timers.now() - startedMs);
          endSpan?.(STATUS.ok, response);
          call.reply(encode(response));
        }, fail);
      },
    };
  };
  return { name, create };
}
