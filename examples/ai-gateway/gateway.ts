// A streaming proxy with budgets for each user and each organisation.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import type { Limiter } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { hideUsage } from "./hide-usage.ts";
import { bound, CHAT, fieldsOf, MAXIMUMS, problemOf, valuesIn } from "./requests.ts";
import { type GatewayCaller, type GatewaySettings, hashOf, type Upstream } from "./settings.ts";

const MAX_BODY_BYTES = 8_000_000;
/** For each user. It bounds the memory of bodies, which are read before the budget can decide. */
const MAX_OPEN_REQUESTS = 16;
/** Connections stay longer than those of most load balancers. A request must arrive within a minute. */
const TIMEOUTS = { keepAliveTimeout: 65_000, requestTimeout: 60_000 };
const PASSED_BACK = ["content-type", "retry-after", "retry-after-ms", "x-should-retry"];

export function createGateway(limiter: Limiter, settings: GatewaySettings): Server {
  const callers = new Map(settings.callers.map((caller) => [caller.keySha256, caller]));
  const openRequests = new Map<string, number>();
  const count = (user: string, change: number) =>
    openRequests.set(user, (openRequests.get(user) ?? 0) + change).get(user)!;

  async function route(request: IncomingMessage, response: ServerResponse) {
    const path = request.url!.split("?")[0]!;
    if (path === "/healthz")
      return limiter.ping().then(
        () => sendJson(response, 200, { status: "ok" }),
        () => sendError(response, 503, "The store of the budgets does not answer."),
      );
    const { authorization = "", "x-api-key": key = authorization.replace(/^Bearer /i, "") } =
      request.headers;
    const caller = callers.get(hashOf(String(key)));
    if (caller === undefined) return sendError(response, 401, "The API key is unknown.");
    if (request.method === "GET" && path === "/v1/models")
      return sendJson(response, 200, listModels(settings));
    if (request.method !== "POST" || !MAXIMUMS.has(path))
      return sendError(response, 404, "There is no such API.");
    try {
      if (count(caller.user, 1) > MAX_OPEN_REQUESTS)
        return sendError(response, 429, "Too many of your requests are open.");
      await forward(request, response, { limiter, settings, path, caller });
    } finally {
      count(caller.user, -1);
    }
  }

  return createServer(TIMEOUTS, (request, response) =>
    route(request, response).catch((error) => {
      if (response.headersSent || response.destroyed) return void response.destroy();
      if (error instanceof RangeError)
        return sendError(response, 400, "The JSON is nested too deeply.");
      console.error(`A call failed: ${error.cause?.message || error.cause?.code || error.message}`);
      sendError(response, 502, "The gateway got no answer from the provider.");
    }),
  );
}

interface Forwarding {
  readonly limiter: Limiter;
  readonly settings: GatewaySettings;
  readonly path: string;
  readonly caller: GatewayCaller;
}

async function forward(
  request: IncomingMessage,
  response: ServerResponse,
  { limiter, settings, path, caller }: Forwarding,
) {
  const left = new AbortController();
  response.on("close", () => left.abort());
  const text = await readBody(request);
  if (text === undefined)
    return sendError(response, 413, `The request has more than ${MAX_BODY_BYTES} bytes.`);
  const parsing = await limiter.check({
    policy: "parsing",
    key: caller.user,
    cost: valuesIn(text),
  });
  if (!parsing.allowed)
    return sendError(response, parsing.retryAfterMs === null ? 413 : 429, "Too many JSON values.");
  const body = fieldsOf(text);
  const problem = problemOf(path, body);
  if (problem !== undefined) return sendError(response, 400, problem);
  const upstream = settings.upstreams.find(({ models }) =>
    Object.hasOwn(models, String(body.model)),
  );
  if (upstream === undefined) return sendError(response, 404, "The model is not in /v1/models.");

  const limitedFetch = limitModelFetch({
    limiter,
    budgets: [
      { policy: "user", key: caller.user },
      { policy: "org", key: caller.org },
    ],
    provider: { policy: "provider", key: upstream.name },
    prices: upstream.models,
    otherPaths: "reject",
  });
  const answer = await limitedFetch(upstream.url + path.slice("/v1".length), {
    method: "POST",
    headers: headersFor(upstream, path),
    // Written anew, so that the provider reads the same value of a field that was sent twice.
    body: JSON.stringify(bound(path, body, upstream, settings)),
    redirect: "error",
    signal: left.signal,
  });
  // That answer may quote a part of the key, and the caller would doubt their own.
  if (answer.status === 401)
    throw new Error(`${upstream.name} rejects the key: check its keyVariable`);
  response.writeHead(
    answer.status,
    [...answer.headers].filter(([name]) => PASSED_BACK.includes(name)).flat(),
  );
  const hides = path === CHAT && body.stream && !Object(body.stream_options).include_usage;
  await pipeline(hides && answer.body ? hideUsage(answer.body) : (answer.body ?? []), response);
}

/** No header of the caller is passed on: some, such as anthropic-beta, can change the price. */
function headersFor({ url, keyVariable }: Upstream, path: string): Headers {
  const headers = new Headers({ "content-type": "application/json" });
  // After a stream, llama.cpp closes its connection unannounced, which can fail the next call.
  // Without TLS, a new one is cheap.
  if (url.startsWith("http:")) headers.set("connection", "close");
  const key = keyVariable && process.env[keyVariable];
  if (path === "/v1/messages") {
    headers.set("anthropic-version", "2023-06-01");
    if (key) headers.set("x-api-key", key);
  } else if (key) headers.set("authorization", `Bearer ${key}`);
  return headers;
}

/** The list has the fields of both OpenAI and Anthropic. */
function listModels({ upstreams }: GatewaySettings): object {
  const data = upstreams.flatMap(({ name, models }) =>
    Object.keys(models).map((id) => ({
      id,
      object: "model",
      owned_by: name,
      created: 0,
      type: "model",
      display_name: id,
      created_at: "1970-01-01T00:00:00Z",
    })),
  );
  return { object: "list", data, has_more: false };
}

async function readBody(request: IncomingMessage): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= MAX_BODY_BYTES) chunks.push(chunk);
  }
  return bytes > MAX_BODY_BYTES ? undefined : Buffer.concat(chunks).toString();
}

function sendError(response: ServerResponse, status: number, message: string): void {
  sendJson(response, status, { type: "error", error: { type: "gateway_error", message } });
}

function sendJson(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}
