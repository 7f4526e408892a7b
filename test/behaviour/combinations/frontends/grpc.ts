// The gRPC API of a service as a Frontend: it translates requests into its messages, and those into answers.

import type { Cost, Held } from "tidegate";
import type { GrpcClient } from "../../../../packages/server/test/service-support.ts";
import type { Request } from "../draw-history.ts";
import type { Answer } from "../model/model.ts";
import type { Frontend } from "../world.ts";

type Fields = Record<string, unknown>;

export function grpcFrontend(grpc: GrpcClient, headers: Record<string, string>): Frontend {
  const call = (method: string, request: object) => grpc.call(method, request, headers);
  const costOf = (cost?: Cost) => (typeof cost === "object" ? { cost_by_unit: cost } : { cost });
  const messageOf = ({ cost, limits, ...rest }: Request) => {
    return { ...rest, ...costOf(cost), limits_json: JSON.stringify(limits) };
  };
  const bodyOf = (requests: Request | Request[]) =>
    Array.isArray(requests) ? { requests: requests.map(messageOf) } : messageOf(requests);
  const reservationOf = ({ id, ttlMs, ...held }: Held) => {
    return { id, ttl_ms: ttlMs, ...bodyOf((held as { requests: Request[] }).requests) };
  };
  return {
    name: "gRPC",
    check: (requests, { id }) => call("CheckLimit", { ...bodyOf(requests), id }).then(readDecision),
    peek: (request) => call("GetStatus", messageOf(request)).then(readDecision),
    async usage(request) {
      const { usages } = await call("GetUsage", { requests: [messageOf(request)] });
      const [{ limits = [], plan }] = usages as [{ limits?: Fields[]; plan?: string }];
      return {
        plan,
        limits: limits.map((limit) => ({
          used: 0,
          held: 0,
          availableAt: limit.available_at,
          ...limit,
        })),
      } as never;
    },
    async reserve(requests, { id, ttl }) {
      const { decision, reservation } = await call("Reserve", {
        ...bodyOf(requests),
        id,
        ttl_ms: Number.parseInt(ttl, 10),
      });
      const held = reservation as { id: string; ttl_ms: number };
      return { ...readDecision(decision as Fields), id: held.id, ttlMs: held.ttl_ms };
    },
    async settle(held, used) {
      const costs = used === undefined ? [] : [costOf(used)];
      const { settled } = await call("Settle", { reservation: reservationOf(held), used: costs });
      return { settled: settled === true };
    },
    extend: async (held) =>
      (await call("Extend", { reservation: reservationOf(held) })).extended === true,
    refund: (request) => call("Refund", messageOf(request)),
    reset: (request) => call("Reset", request),
    block: (request, duration) =>
      call("Block", { ...request, duration_ms: Number.parseInt(duration, 10) }),
  };
}

/** Protobuf leaves out fields that have their defaults. */
function readDecision(message: Fields): Answer {
  const { retry_after_ms = null, parts, limits, ...fields } = message;
  return {
    allowed: false,
    shadow: false,
    ...fields,
    retryAfterMs: retry_after_ms,
    limitName: fields.limit_name,
    crossed: (fields.crossed as Fields[] | undefined)?.map((crossing) => ({
      ...crossing,
      limitName: crossing.limit_name,
    })),
    delayMs: fields.delay_ms ?? 0,
    parts: (parts as Fields[] | undefined)?.map(readDecision),
    limits: (limits as Fields[] | undefined)?.map((limit) => ({ remaining: 0, ...limit })),
  } as unknown as Answer;
}
