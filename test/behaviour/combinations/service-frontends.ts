// Wraps each protocol of a running service as a Frontend, so that a random history can send any step through any of
// them. A wrapper translates the request and the answer, and has only the calls that its protocol has. Its `can` says
// which requests it can express. The names of policies, endpoints and Envoy's rules are those that service-world.ts
// configures.

import assert from "node:assert/strict";
import { Agent } from "node:http";
import { Redis } from "ioredis";
import { adminOf } from "../../../packages/server/test/frontends/admin/support.ts";
import {
  createGrpcClient,
  createHttpClient,
} from "../../../packages/server/test/service-support.ts";
import type { Request } from "./draw-history.ts";
import { grpcFrontend } from "./frontends/grpc.ts";
import { envoyFrontends, forwardAuthFrontend, type Get } from "./frontends/proxies.ts";
import { respFrontend, throttleFrontend } from "./frontends/redis-protocol.ts";
import type { Answer } from "./model/model.ts";
import type { Frontend } from "./world.ts";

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
