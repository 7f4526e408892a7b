// The requests and replies of Fastify, for "tidegate/fastify" and "tidegate/nest".

import type { FastifyReply, FastifyRequest } from "fastify";
import { clientKey } from "./core/client-key.ts";
import type { Framework } from "./core/guard.ts";
import { fingerprintOf, watchExchange } from "./core/node-exchange.ts";
import { HEADER_OPTIONS } from "./core/options/options.ts";

export const FASTIFY: Framework<FastifyRequest & { rateLimit?: unknown }, FastifyReply> = {
  options: HEADER_OPTIONS,
  clientIp(request) {
    const address = request.ip;
    const isForwarded = request.raw.headers["x-forwarded-for"] !== undefined;
    const isOfSocket = address === request.raw.socket?.remoteAddress;
    return clientKey(request, {
      address,
      trustsAll: isForwarded && trustsAll(request),
      ignoresProxy: isForwarded && isOfSocket && (request.ips?.length ?? 1) === 1,
      isProxy: () => trustsEach(request, request.ips ?? []),
      example: 'Fastify({ trustProxy: "10.0.0.0/8" })',
    });
  },
  exchange: (request, reply) => watchExchange(request.raw, reply.raw),
  publish(request, reply, decision, headers) {
    request.rateLimit = decision;
    const { RateLimit: item, "RateLimit-Policy": policies } = headers;
    const hasMore =
      !decision.allowed || "RateLimit-Limit" in headers || "X-RateLimit-Limit" in headers;
    if (hasMore || item === undefined || policies === undefined) reply.headers({ ...headers });
    // The usual fields, in lower case: Fastify's conversion took a tenth of the middleware's time.
    else reply.header("ratelimit-policy", policies).header("ratelimit", item);
  },
  fingerprint: (request) => fingerprintOf(request.raw),
};

const trustByServer = new WeakMap<object, boolean>();

function trustsAll(request: FastifyRequest): boolean {
  if (!trustByServer.has(request.server))
    trustByServer.set(request.server, trustsEach(request, Array(17).fill("192.0.2.2")));
  return trustByServer.get(request.server)!;
}

/** Fastify does not expose `trustProxy`. So this reads `ip` of a made-up request through these hops, nearest first. */
function trustsEach(request: FastifyRequest, [remoteAddress, ...hops]: string[]): boolean {
  const headers = { "x-forwarded-for": ["client", ...hops.reverse()].join() };
  return Reflect.get(request, "ip", { raw: { socket: { remoteAddress }, headers } }) === "client";
}
