// An xDS server that a test scripts, and a service with manual timers that subscribes to it. Each response of the
// server has a version and all limits. The service answers with a new request, which acknowledges that version or
// rejects it.

import { once } from "node:events";
import { createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import type { TestContext } from "vitest";
import { createConfiguration } from "../../../../src/configuration.ts";
import { prefixed } from "../../../../src/net/http2/message-prefix.ts";
import { createManualTimers, protobuf, startTestService, until } from "../../../service-support.ts";
import { requestOf, shouldRateLimit } from "../support.ts";

export const TYPE = "type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig";
/** The messages of xDS, reduced to the fields that matter here. */
const { root } = protobuf.parse(`syntax = "proto3";
  message Request { string version = 1; Text node = 2; string type = 4; string nonce = 5; Status error = 6; }
  message Text { string text = 1; }
  message Status { string message = 2; }
  message Response { string version = 1; repeated Any resources = 2; string nonce = 5; }
  message Any { string type = 1; Domain value = 2; }
  message Domain { string domain = 2; repeated Rule rules = 3; }
  message Rule { string key = 1; string value = 2; Limit limit = 3; repeated Rule rules = 4; bool shadow = 5;
    bool detailed = 6; }
  message Limit { uint32 unit = 1; uint32 requests = 2; bool unlimited = 3; }`);
/** The number of this unit in Envoy's enum. */
const YEAR = 6;
export const NO_LIMITS = { code: 14, details: "No limits have arrived over xDS yet." };
/** The header of a gRPC message: its compression flag and its length. */
const PREFIX_BYTES = 5;

// The client's waits.
export const FIRST_RETRY_MS = 250;
export const SILENCE_MS = 5_000;
export const REJECTION_DELAY_MS = 2_000;
export const HEARTBEAT_MS = 15_000;

/** A rule that allows this many requests a year for each value of the key. */
export const rule = (key: string, requests: number, more = {}) => ({
  key,
  limit: { unit: YEAR, requests },
  ...more,
});
/** The resource of the domain "edge". */
export const edge = (...rules: object[]) => ({ type: TYPE, value: { domain: "edge", rules } });

interface Request {
  readonly version?: string;
  readonly nonce?: string;
  readonly error?: { message: string };
}

/** Starts an xDS server that records the requests, and responds when the test tells it to. */
async function startServer(context: TestContext) {
  const streams: { stream: ServerHttp2Stream; headers: IncomingHttpHeaders }[] = [];
  const requests: Request[] = [];
  const type = root.lookupType("Request");
  const server = createServer().on("stream", (stream: ServerHttp2Stream, headers) => {
    stream.respond({ "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("error", () => undefined);
    stream.on("data", (bytes: Buffer) =>
      requests.push(type.toObject(type.decode(bytes.subarray(PREFIX_BYTES)))),
    );
    stream.on("wantTrailers", () =>
      stream.sendTrailers({ "grpc-status": 14, "grpc-message": "bye" }),
    );
    streams.push({ stream, headers });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.onTestFinished(() => void server.close());

  /** Sends a response in three pieces, of which the first ends within the prefix. */
  const send = (version: string, ...resources: object[]) => {
    const response = { version, resources, nonce: `after ${version}` };
    const bytes = prefixed(Buffer.from(root.lookupType("Response").encode(response).finish()));
    for (const part of [bytes.subarray(0, 2), bytes.subarray(2, 7), bytes.subarray(7)]) {
      streams.at(-1)!.stream.write(part);
    }
  };

  /** Resolves to the client's next request after this action. */
  const requestAfter = async (action: () => unknown) => {
    const count = requests.length;
    await action();
    await until(() => requests.length > count);
    return requests[count]!;
  };

  /** Sends a response, and resolves to the client's acknowledgement. */
  const exchange = (version: string, ...resources: object[]) =>
    requestAfter(() => send(version, ...resources));

  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, streams, requests, send, requestAfter, exchange };
}

/** Starts an xDS server, and a service that has subscribed to it. `sections` go into every version of its file. */
export async function subscribe(context: TestContext, { sections = {}, envoySettings = {} } = {}) {
  const server = await startServer(context);
  const timers = createManualTimers();
  const configure = (file: object) =>
    createConfiguration({ ports: { http: 0, grpc: 0, admin: 0 }, ...sections, ...file });

  const xds = { url: server.url, nodeId: "gateway" };
  const firstEnvoy = { ...envoySettings, xds: { ...xds, headers: { "x-tenant": "shop" } } };
  const started = await startTestService(context, await configure({ envoy: firstEnvoy }), {
    timers,
  });
  await until(() => server.requests.length === 1);

  const reload = async (file: object) =>
    started.service.reload({ configuration: await configure(file) });

  /** Returns the code and the remaining units, such as "OK 4". */
  const ask = async (descriptor: string) => {
    const [status] = (await shouldRateLimit(started.grpc.channel, requestOf(descriptor))).statuses;
    return status!.currentLimit ? `${status!.code} ${status!.limitRemaining ?? 0}` : "no limit";
  };
  const admin = `http://127.0.0.1:${started.service.addresses.admin.port}/admin/v1`;
  const warnings = () =>
    started.log.lines.flatMap(({ fields, level, message }) =>
      level === "warn" && (fields as { topic?: string }).topic === "xds" ? message : [],
    );
  return { ...started, server, timers, xds, firstEnvoy, reload, ask, admin, warnings };
}
