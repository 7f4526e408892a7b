// tidegate.v1.RateLimiter: decodes a request, calls the limiter, and encodes the response.

import { CALLS, type CallInput, runCall, type ServiceCall } from "../../calls/calls.ts";
import { statusOf } from "../../net/http2/error-status.ts";
import type { Method, ServerCall } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import type { EndSpan } from "../../telemetry/tracing.ts";
import type { DoorContext, GrpcService } from "../door.ts";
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
  encodeHold,
  encodeOnlyDecision,
  encodeSettlement,
  encodeStatus,
} from "./write-responses.ts";

const SERVICE = "tidegate.v1.RateLimiter";

const METHODS = {
  CheckLimit: method(decodeCheckRequest, CALLS.check, encodeDecision),
  GetStatus: method(decodeStatusRequest, CALLS.peek, encodeStatus),
  CheckLimits: method(decodeBatchRequest, CALLS.checkAll, encodeDecisions),
  CheckEvery: method(decodeEveryRequest, CALLS.checkEvery, encodeOnlyDecision),
  Reserve: method(decodeReserveRequest, CALLS.reserve, encodeHold),
  Settle: method(decodeSettleRequest, CALLS.settle, encodeSettlement),
  Refund: method(decodeCheckRequest, CALLS.refund, encodeOnlyDecision),
  Acquire: method(decodeCheckRequest, CALLS.acquire, encodeHold),
  Release: method(decodeHeldRequest, CALLS.release, encodeDone),
  Extend: method(decodeHeldRequest, CALLS.extend, encodeDone),
};

export function createRateLimiterService(context: DoorContext): GrpcService {
  const methods = Object.entries(METHODS).map(([name, create]) => [name, create(context, name)]);
  const protoFile = "tidegate/v1/rate_limiter.proto";
  return { name: SERVICE, protoFile, methods: Object.fromEntries(methods) };
}

function method<Input extends CallInput, Result>(
  decode: (bytes: Buffer) => Input,
  serviceCall: ServiceCall<Input, Promise<Result>>,
  encode: (result: Result) => Buffer,
) {
  return (context: DoorContext, name: string): Method => {
    const { access, metrics, tracing, timers, unexpected } = context;
    const observe = metrics.timer("grpc", name);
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
        try {
          const caller = access.identify(call.socket, call.head);
          endSpan = tracing?.grpc(`${SERVICE}/${name}`, call.metadata);
          runCall(context, caller, serviceCall, decode(message)).then((result) => {
            observe(timers.now() - startedMs);
            endSpan?.(STATUS.ok, result);
            call.reply(encode(result));
          }, fail);
        } catch (error) {
          fail(error);
        }
      },
    };
  };
}
