// Connects the shared logic of the middlewares to Fastify, for "tidegate/fastify" and "tidegate/nest".

import type { FastifyReply, FastifyRequest } from "fastify";
import { clientKey } from "./core/client-key.ts";
import type { Framework } from "./core/framework.ts";
import { fingerprintOf, watchExchange } from "./core/node-exchange.ts";
import { HEADER_OPTIONS } from "./core/options/options.ts";

export const FASTIFY: Framework<FastifyRequest & { rateLimit?: unknown }, FastifyReply> = {
  extraOptions: HEADER_OPTIONS,
  clientIp,
  exchange: (request, reply) => watchExchange(request.raw, reply.raw),
  publish(request, reply, decision, headers) {
    request.rateLimit = decision;

    const { RateLimit: quota, "RateLimit-Policy": policies } = headers;
    const hasOtherFields =
      !decision.allowed || "RateLimit-Limit" in headers || "X-RateLimit-Limit" in headers;
    if (hasOtherFields || quota === undefined || policies === undefined) {
      reply.headers({ ...headers });
    } else {
      // The usual two fields are set in lower case, because Fastify's conversion took a tenth of the middleware's time.
      reply.header("ratelimit-policy", policies).header("ratelimit", quota);
    }
  },
  fingerprint: (request) => fingerprintOf(request.raw),
};

/** Fastify finds the address itself, by its option `trustProxy`. The other facts serve warnings about that option. */
function clientIp(request: FastifyRequest): string {
  const address = request.ip;
  const isForwarded = request.raw.headers["x-forwarded-for"] !== undefined;
  const isPeerAddress = address === request.raw.socket?.remoteAddress;

  return clientKey(request, {
    address,
    trustsAll: isForwarded && trustsEverybody(request),
    ignoresProxy: isForwarded && isPeerAddress && acceptsNoHop(request),
    isProxy: () => trustsWholeChain(request, request.ips ?? []),
    example: 'Fastify({ trustProxy: "10.0.0.0/8" })',
  });
}

/** `ips` lists the peer, and then the hops that Fastify has accepted. It is absent without `trustProxy`. */
function acceptsNoHop({ ips }: FastifyRequest): boolean {
  return (ips?.length ?? 1) === 1;
}

/** No real setup has this many proxies, or one at this address, which is reserved for documentation. */
const IMPLAUSIBLE_HOPS = 17;
const IMPLAUSIBLE_PROXY = "192.0.2.2";

const trustsEverybodyByServer = new WeakMap<object, boolean>();

function trustsEverybody(request: FastifyRequest): boolean {
  const cached = trustsEverybodyByServer.get(request.server);
  if (cached !== undefined) return cached;

  const trustsAll = trustsWholeChain(request, Array(IMPLAUSIBLE_HOPS).fill(IMPLAUSIBLE_PROXY));
  trustsEverybodyByServer.set(request.server, trustsAll);
  return trustsAll;
}

/**
 * Whether Fastify trusts a whole chain of proxies, the nearest first. It does not expose `trustProxy`, so we run its
 * getter `ip` on a made-up request that came through them. Only if it trusts them all does it reach the client.
 */
function trustsWholeChain(request: FastifyRequest, [peer, ...fartherHops]: string[]): boolean {
  const headers = { "x-forwarded-for": ["client", ...fartherHops.reverse()].join() };
  const madeUpRequest = { raw: { socket: { remoteAddress: peer }, headers } };
  return Reflect.get(request, "ip", madeUpRequest) === "client";
}
