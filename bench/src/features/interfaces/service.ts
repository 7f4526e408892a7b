// The interfaces of the service. Each is a limiter whose policies are in the service's configuration. Except for the
// JavaScript client, they have only `check`, and only the service's time counts.

import { Agent } from "node:http";
import type { CheckOptions, CheckRequest, Limiter, Source } from "tidegate";
import { GrpcClient } from "../../grpc/client.ts";
import { CHECK_LIMIT_PATH, decodeFields, encodeCheck, encodeField } from "../../grpc/messages.ts";
import type { Verdict } from "../../verify.ts";
import type { Server } from "../server.ts";
import { sendHttp } from "./http.ts";
import type { LimiterVia } from "./limiters.ts";

type Check = (
  request: CheckRequest & { readonly policy: string },
  options?: CheckOptions,
) => Promise<Verdict>;

/** The numbers of the fields in rate_limiter.proto. */
const FIELD = { allowed: 1, id: 4, plan: 7, limitsJson: 8, source: 9 };
const RESP_SOURCE_INDEX = 6;

export const CLIENT: LimiterVia = {
  name: "JavaScript client",
  inFlight: 16,
  server: "service",
  timed: "both",
  async open(_, { server: { url, token } }) {
    const { createClient } = await import("tidegate-client");
    return createClient({ url, token, timeout: "30s", onServiceFailure: "deny" });
  },
};

export const CLIENT_TLS: LimiterVia = {
  ...CLIENT,
  name: "JavaScript client over TLS",
  server: "serviceTls",
  simpler: CLIENT,
};

function frontend(name: string, connect: (server: Server) => Check | Promise<Check>): LimiterVia {
  return {
    ...CLIENT,
    name: `service, ${name}`,
    timed: "server",
    open: async (_, { server }) => ({ check: await connect(server) }) as unknown as Limiter,
  };
}

export const HTTP = frontend("HTTP", ({ url, token }) => {
  const headers = { "content-type": "application/json", authorization: `Bearer ${token}` };
  const post = { agent: new Agent({ keepAlive: true }), method: "POST", headers };
  return async (request, options) => {
    const body = JSON.stringify({ ...request, ...options });
    const { status, text } = await sendHttp(`${url}/v1/check`, post, body);
    if (status !== 200) throw new Error(`/v1/check answered ${status}: ${text}`);
    return JSON.parse(text);
  };
});

export const GRPC = frontend("gRPC", ({ ports, token }) => {
  const client = new GrpcClient({ port: ports!.grpc, path: CHECK_LIMIT_PATH, token });
  return async ({ policy, key, plan, limits }, options) => {
    const fields = [encodeCheck(policy, key)];
    if (options?.id) fields.push(encodeField(FIELD.id, options.id));
    if (plan) fields.push(encodeField(FIELD.plan, plan));
    if (limits) fields.push(encodeField(FIELD.limitsJson, JSON.stringify(limits)));

    const answer = decodeFields(await client.call(Buffer.concat(fields)));
    return { allowed: answer[FIELD.allowed] === 1, source: String(answer[FIELD.source]) as Source };
  };
});

export const RESP = frontend("Redis protocol", async ({ ports, token }) => {
  const { Redis } = await import("ioredis");
  const client = new Redis(`redis://:${token}@127.0.0.1:${ports!.resp}`);
  return async ({ policy, key, plan }, options) => {
    const words = [policy, key];
    if (plan) words.push("PLAN", plan);
    if (options?.id) words.push("ID", options.id);

    const reply = (await client.call("TIDEGATE.CHECK", ...words)) as unknown[];
    return { allowed: reply[0] === 1, source: reply[RESP_SOURCE_INDEX] as Source };
  };
});
