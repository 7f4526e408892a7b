// The contenders among the services: each is a server with the request that it is timed on.

import {
  CHECK_LIMIT_PATH,
  CHECK_LIMITS_PATH,
  decodeFields,
  encodeBatch,
  encodeCheck,
  encodeField,
  encodeFields,
  isAllowed,
  isLastAllowed,
} from "../grpc/messages.ts";
import type { Limit } from "./limits.ts";
import {
  CHECK_LIMIT,
  ENVOY_ONE,
  ENVOY_THREE,
  FORWARD_AUTH,
  GUBERNATOR,
  HTTP_CHECK,
  THROTTLECRAB,
} from "./names.ts";
import { type Concurrency, grpcRequest, httpRequest, type Request } from "./requests.ts";
import type { Peer, Server, Service } from "./servers.ts";

export interface Target {
  readonly name: string;
  readonly server: Server;
  /** The checks that the server counts for one request. Default: 1, also for a call with several descriptors. */
  readonly checks?: number;
  /** Returns the request that counts against a limit. */
  request(limit: Limit): Request;
}

export const MANY: Concurrency = { connections: 8, streams: 32 };
export const ENVOY_PATH = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit";
const KEY = "user:42";

export function checkLimitTarget(service: Service, concurrency = MANY, token?: string): Target {
  const call = { port: service.grpcPort, path: CHECK_LIMIT_PATH, token, isAllowed };
  return {
    name: CHECK_LIMIT,
    server: service,
    request: ({ name }) => grpcRequest({ ...call, message: encodeCheck(name, KEY) }, concurrency),
  };
}

export function batchTarget(service: Service): Target {
  const keys = Array.from({ length: 100 }, (_, index) => `user:${index}`);
  const call = { port: service.grpcPort, path: CHECK_LIMITS_PATH, isAllowed: isLastAllowed };
  return {
    name: `Tidegate, CheckLimits with ${keys.length} keys`,
    server: service,
    checks: keys.length,
    request({ name }) {
      return grpcRequest({ ...call, message: encodeBatch(name, keys) }, { ...MANY, streams: 2 });
    },
  };
}

export function envoyTargets(service: Service): Target[] {
  const server = { ...service, port: service.grpcPort };
  return [envoyTarget(ENVOY_ONE, server), envoyTarget(ENVOY_THREE, server, ["second", "third"])];
}

/** Calls Envoy's rate limit API with the descriptor of the limit, and perhaps with further ones. */
export function envoyTarget(name: string, server: Peer, further: readonly string[] = []): Target {
  const call = { port: server.port, path: ENVOY_PATH, isAllowed: isAllowedByEnvoyApi };
  return {
    name,
    server,
    request(limit) {
      const message = encodeEnvoyRequest([limit.name, ...further], KEY);
      return grpcRequest({ ...call, message }, MANY);
    },
  };
}

/** Encodes a request with a descriptor for each key, all with the same value. */
export function encodeEnvoyRequest(keys: readonly string[], value: string): Buffer {
  const descriptors = keys.map((key) => encodeField(2, encodeFields([encodeFields([key, value])])));
  return Buffer.concat([encodeField(1, "edge"), ...descriptors]);
}

function isAllowedByEnvoyApi(response: Buffer): boolean {
  const [OK, OVER_LIMIT] = [1, 2];
  const { 1: code } = decodeFields(response);
  if (code !== OK && code !== OVER_LIMIT) throw new Error(`the overall code is ${code}`);
  return code === OK;
}

export function httpTargets(service: Service): Target[] {
  const { httpPort } = service;
  return [
    {
      name: HTTP_CHECK,
      server: service,
      request: ({ name }) => httpRequest(httpPort, "/v1/check", { policy: name, key: KEY }),
    },
    {
      name: FORWARD_AUTH,
      server: service,
      request: ({ name }) => httpRequest(httpPort, `/forward-auth/${name}`),
    },
  ];
}

export function gubernatorTarget(server: Peer, concurrency: Concurrency): Target {
  const path = "/pb.gubernator.V1/GetRateLimits";
  const call = { port: server.port, path, isAllowed: isAllowedByGubernator };
  return {
    name: GUBERNATOR,
    server,
    request({ name, units, seconds }) {
      // name, unique_key, hits, limit, duration
      const check = encodeFields([name, KEY, 1, units, 1_000 * seconds]);
      return grpcRequest({ ...call, message: encodeFields([check]) }, concurrency);
    },
  };
}

function isAllowedByGubernator(response: Buffer): boolean {
  const UNDER_LIMIT = 0;
  const { 1: status = UNDER_LIMIT, 5: error } = decodeFields(decodeFields(response)[1] as Buffer);
  if (error !== undefined) throw new Error(`gubernator answered with an error: ${error}`);
  return status === UNDER_LIMIT;
}

export function throttlecrabGrpcTarget(server: Peer, concurrency: Concurrency): Target {
  const call = { port: server.port, path: "/throttlecrab.RateLimiter/Throttle", isAllowed };
  return {
    name: THROTTLECRAB,
    server,
    request(limit) {
      const message = encodeFields(Object.values(throttleOf(limit)));
      return grpcRequest({ ...call, message }, concurrency);
    },
  };
}

export function throttlecrabHttpTarget(server: Peer): Target {
  return {
    name: THROTTLECRAB,
    server,
    request: (limit) => httpRequest(server.port, "/throttle", throttleOf(limit)),
  };
}

/** Returns a request of throttlecrab, with the fields in the order of its gRPC message. */
function throttleOf({ name, units, seconds }: Limit) {
  const key = `${name}:${KEY}`;
  return { key, max_burst: units, count_per_period: units, period: seconds, quantity: 1 };
}
