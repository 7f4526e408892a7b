// tidegate.v1.RateLimiter: decodes a request, calls the limiter, and encodes the response.

import { CALLS, runCall, type ServiceCall } from "../../calls/calls.ts";
import type { CallInput } from "../../calls/requests.ts";
import { statusOf } from "../../net/http2/error-status.ts";
import type { Method, ServerCall } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import type { EndSpan } from "../../telemetry/tracing.ts";
import type { DoorContext, GrpcService } from "../door.ts";
import {
  decodeBatchRequest,
  decodeBlockRequest,
  decodeCheckRequest,
  decodeHeldRequest,
  decodeRefundRequest,
  decodeReserveRequest,
  decodeStatusRequest,
} from "./read-requests.ts";
import {
  encodeDecision,
  encodeDecisions,
  encodeDone,
  encodeReservation,
  encodeSettlement,
  encodeStatus,
} from "./write-responses.ts";

const SERVICE = "tidegate.v1.RateLimiter";
const EMPTY = Buffer.alloc(0);

const METHODS = {
  CheckLimit: method(decodeCheckRequest, CALLS.check, encodeDecision),
  GetStatus: method(decodeStatusRequest, CALLS.peek, encodeStatus),
  CheckLimits: method(decodeBatchRequest, CALLS.checkAll, encodeDecisions),
  Reserve: method(decodeReserveRequest, CALLS.reserve, encodeReservation),
  Settle: method(decodeHeldRequest, CALLS.settle, encodeSettlement),
  Extend: method(decodeHeldRequest, CALLS.extend, encodeDone),
  Refund: method(decodeRefundRequest, CALLS.refund, (decision) => encodeDecisions([decision])),
  Reset: method(decodeStatusRequest, CALLS.reset, () => EMPTY),
  Block: method(decodeBlockRequest, CALLS.block, () => EMPTY),
};

export function createRateLimiterService(context: DoorContext): GrpcService {
  const methods = Object.entries(METHODS).map(([name, create]) => [name, create(context, name)]);
  const protoFile = "tidegate/v1/rate_limiter.proto";
  return { name: SERVICE, protoFile, methods: Object.fromEntries(methods) };
}

function method<Input extends CallInput, Result>(
  decode: (bytes: Buffer) => NoInfer<Input>,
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
