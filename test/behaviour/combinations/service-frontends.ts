// Wraps each protocol of a running service as a Frontend, so that a random history can send any step through any of
// them. A wrapper translates the request and the answer, and has only the calls that its protocol has. Its `can` says
// which requests it can express. The names of policies, endpoints and Envoy's rules are those that service-world.ts
// configures.

import assert from "node:assert/strict";
import { Agent } from "node:http";
import { Redis } from "ioredis";
import type { Cost, Held } from "tidegate";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import { shouldRateLimit } from "../../../packages/server/test/frontends/envoy/support.ts";
import {
  createGrpcClient,
  createHttpClient,
  type GrpcClient,
} from "../../../packages/server/test/service-support.ts";
import type { Request } from "./draw-history.ts";
import type { Answer } from "./model/model.ts";
import type { Frontend } from "./world.ts";

type Get = (
  path: string,
  headers: Record<string, string>,
) => ReturnType<ReturnType<typeof createHttpClient>>;
type Fields = Record<string, unknown>;

/** The ports of a service on the loopback. */
type FrontendPorts = Record<"http" | "grpc" | "admin", { port: number }> & {
  resp?: { port: number };
};

/** Connects to every frontend of a running service. */
export function openFrontends(
  { addresses }: { addresses: FrontendPorts },
  token: string,
): { frontends: Frontend[]; close(): void } {
  const agent = new Agent({ keepAlive: true });
  const client = createHttpClient(addresses.http.port);
  const headers = { authorization: `Bearer ${token}` };

  const http = httpFrontend(async (path, body) => {
    const { status, json, text } = await client("POST", `/v1/${path}`, body, { agent, headers });
    assert.equal(status, 200, text);
    return json as never;
  });

  const get: Get = (path, extraHeaders) =>
    client("GET", path, undefined, {
      agent,
      headers: { ...extraHeaders, "tidegate-token": token },
    });

  const grpc = createGrpcClient(addresses.grpc.port);
  const redis = new Redis({ ...addresses.resp, password: token, lazyConnect: true });
  // The calls report a service that has ended.
  redis.on("error", () => {});

  return {
    frontends: [
      http,
      grpcFrontend(grpc, headers),
      respFrontend(redis),
      explainFrontend(addresses.admin.port, token),
      throttleFrontend(redis),
      forwardAuthFrontend(get),
      ...envoyFrontends(grpc, token),
    ],
    close() {
      agent.destroy();
      grpc.close();
      redis.disconnect();
    },
  };
}

function httpFrontend(post: (path: string, body: object) => Promise<never>): Frontend {
  const bodyOf = (requests: Request | Request[]) =>
    Array.isArray(requests) ? { requests } : requests;
  return {
    name: "HTTP",
    check: (requests, options) => post("check", { ...bodyOf(requests), ...options }),
    peek: (request) => post("peek", request),
    usage: (request) => post("usage", request).then(({ usages }) => usages[0]),
    reserve: (requests, { id, ttl }) => post("reserve", { ...bodyOf(requests), id, ttl }),
    settle: (held, used) => post("settle", { ...held, used }),
    extend: (held) => post("extend", held).then(({ extended }) => extended),
    refund: (request) => post("refund", request),
    reset: (request) => post("reset", request),
    block: (request, duration) => post("block", { ...request, duration }),
  };
}

function grpcFrontend(grpc: GrpcClient, headers: Record<string, string>): Frontend {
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

/** The commands TIDEGATE.* of the Redis protocol. The requests of a list are joined by AND. */
function respFrontend(redis: Redis): Frontend {
  const wordsOf = ({ policy, key, cost = 1, plan }: Request) => [
    policy,
    key,
    ...(typeof cost === "number"
      ? [cost]
      : Object.entries(cost).flatMap((unit) => ["UNIT", ...unit])),
    ...(plan === undefined ? [] : ["PLAN", plan]),
  ];
  async function decide(command: string, requests: Request | Request[], id?: string) {
    const words = [requests].flat().flatMap((request) => ["AND", ...wordsOf(request)]);
    const reply = await redis.call(command, ...words.slice(1), ...(id ? ["ID", id] : []));
    const [allowed, , remaining, retryMs, , delayMs, source] = reply as number[];
    const retryAfterMs = retryMs === -1 ? null : retryMs;
    return {
      allowed: allowed === 1,
      remaining,
      retryAfterMs,
      delayMs,
      source,
    } as unknown as Answer;
  }
  return {
    name: "Redis protocol",
    can: (requests) => requests.every((request) => !request.limits),
    check: (requests, { id }) => decide("TIDEGATE.CHECK", requests, id),
    peek: (request) => decide("TIDEGATE.PEEK", request),
    refund: (request) => decide("TIDEGATE.REFUND", request),
    reset: ({ policy, key }) => redis.call("TIDEGATE.RESET", policy, key),
    block: ({ policy, key }, duration) => redis.call("TIDEGATE.BLOCK", policy, key, duration),
  };
}

/** CL.THROTTLE of redis-cell, whose arguments are: key, capacity less one, units, seconds for those units, cost. */
function throttleFrontend(redis: Redis): Frontend {
  async function throttle(
    { key, cost, limits }: Request,
    { isRefund = false } = {},
  ): Promise<Answer> {
    const { capacity, refill } = limits![0] as { capacity: number; refill: string };
    // A refill has the form "1/86400s".
    const [count, seconds] = refill.slice(0, -1).split("/") as [string, string];
    const words = [key, capacity - 1, count, seconds, isRefund ? -Number(cost) : Number(cost)];
    const [isDenied, , remaining, retry] = (await redis.call("CL.THROTTLE", ...words)) as number[];
    const roundedWaitMs = retry === -1 ? undefined : retryAfterToMs(retry);
    return { allowed: isDenied === 0, remaining: remaining!, roundedWaitMs };
  }
  return {
    name: "CL.THROTTLE",
    can: ([request, ...others], id) =>
      others.length === 0 &&
      !id &&
      request!.policy === "api" &&
      (request!.limits ?? []).some(({ name }) => name === "api"),
    isPreferred: true,
    check: (request) => throttle(request as Request),
    refund: (request) => throttle(request, { isRefund: true }),
  };
}

/** The admin API's explanation of a key serves as a peek. It uses the plan or limits of the key's last charge. */
function explainFrontend(port: number, token: string): Frontend {
  const admin = adminOf(port, token);
  return {
    name: "admin API",
    can: ([request]) => !request!.limits && !request!.plan && typeof request!.cost !== "object",
    async peek({ policy, key, cost = 1 }) {
      const { allowed, limits } = await admin.explain({ policy, key, cost: `${cost}` });
      return { allowed, limits, remembers: true } as Answer;
    },
    reset: ({ policy, key }) => admin.call("POST", `/policies/${policy}/reset`, { key }),
  };
}

/** Whether a proxy can express a request: it counts in the policy "web", with a plain cost. */
const isForProxy = ({ policy, limits, cost }: Request) =>
  policy === "web" && !limits && typeof cost === "number" && cost > 0;

/** Converts a time to retry from seconds to milliseconds. */
const retryAfterToMs = (retryAfter: unknown) =>
  retryAfter === undefined ? undefined : 1_000 * Number(retryAfter);

/** An endpoint has a fixed cost, so the service has one for each cost from 1 to 3. */
function forwardAuthFrontend(get: Get): Frontend {
  return {
    name: "forward auth",
    can: ([request, ...others], id) =>
      others.length === 0 && !id && isForProxy(request!) && Number(request!.cost) <= 3,
    async check(request) {
      const { key, cost, plan = "" } = request as Request;
      const requestHeaders = { "x-key": key, "x-plan": plan, "x-forwarded-for": "192.0.2.1" };
      const { status, headers, text } = await get(`/forward-auth/cost-${cost}`, requestHeaders);
      assert.ok(status === 200 || status === 429, text);
      return { allowed: status === 200, roundedWaitMs: retryAfterToMs(headers["retry-after"]) };
    },
  };
}

/** The domain "edge" checks, and "late" charges denied requests too. The rule "own" chooses no plan. */
function envoyFrontends({ channel }: GrpcClient, token: string): Frontend[] {
  async function ask(
    domain: string,
    requests: Request | Request[],
    { isNegativeHits = false } = {},
  ) {
    const descriptors = [requests].flat().map(({ key, cost, plan = "own" }) => ({
      entries: [
        { key: "rule", value: plan },
        { key: "key", value: key },
      ],
      hitsAddend: { value: cost },
      isNegativeHits,
    }));
    const response = await shouldRateLimit(channel, { domain, descriptors }, token);
    const header = response.responseHeadersToAdd?.find(({ key }) => /^retry-after$/i.test(key));
    return { allowed: response.overallCode === "OK", roundedWaitMs: retryAfterToMs(header?.value) };
  }
  const hasRule = (request: Request) => isForProxy(request) && request.plan !== "trial";
  return [
    {
      name: "Envoy",
      can: (requests, id) => !id && requests.every(hasRule),
      check: (requests) => ask("edge", requests),
      refund: (request) => ask("edge", request, { isNegativeHits: true }),
    },
    {
      name: "Envoy with chargeDenied",
      // It charges each cost in a step of its own.
      can: ([request, ...others]) => others.length === 0 && hasRule(request!),
      charge: async (request) => ({ ...(await ask("late", request)), chargesBlocked: true }),
    },
  ];
}
