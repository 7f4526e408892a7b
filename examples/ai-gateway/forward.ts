// Validates a call of a model, sends it to the provider (the upstream) within the caller's budgets, and streams the
// response back.

import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import type { Limiter } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { hideUsage } from "./hide-usage.ts";
import { readBody, sendError } from "./http.ts";
import { estimateValueCount, type Fields, isObject, parseFields } from "./json.ts";
import { type ApiPath, findProblem, isChatStream, toUpstreamBody } from "./requests.ts";
import type { GatewayCaller, GatewaySettings, Upstream } from "./settings.ts";

const MAX_BODY_BYTES = 8_000_000;
const RELAYED_HEADERS = ["content-type", "retry-after", "retry-after-ms", "x-should-retry"];

interface Call {
  readonly limiter: Limiter;
  readonly settings: GatewaySettings;
  readonly path: ApiPath;
  readonly caller: GatewayCaller;
}

export async function forward(request: IncomingMessage, response: ServerResponse, call: Call) {
  const { limiter, settings, path, caller } = call;
  const disconnect = new AbortController();
  response.on("close", () => disconnect.abort());

  const text = await readBody(request, MAX_BODY_BYTES);
  if (text === undefined) {
    return sendError(response, 413, `The request has more than ${MAX_BODY_BYTES} bytes.`);
  }

  // Parsing blocks all other calls, so it has a limit too.
  const parsing = await limiter.check({
    policy: "parsing",
    key: caller.user,
    cost: estimateValueCount(text),
  });
  if (!parsing.allowed) {
    // There is no time to retry at if this request alone costs more than the whole limit.
    const canNeverPass = parsing.retryAfterMs === null;
    return sendError(response, canNeverPass ? 413 : 429, "Too many JSON values.");
  }

  const body = parseFields(text);
  const problem = findProblem(path, body);
  if (problem !== undefined) return sendError(response, 400, problem);

  const upstream = settings.upstreams.find(({ models }) =>
    Object.hasOwn(models, String(body.model)),
  );
  if (upstream === undefined) return sendError(response, 404, "The model is not in /v1/models.");

  const reply = await callUpstream(call, upstream, body, disconnect.signal);

  // The gateway requests the usage of each chat stream, but passes it on only if the caller has requested it too.
  const wantsUsage = isObject(body.stream_options) && body.stream_options.include_usage;
  await relay(reply, response, { hidesUsage: isChatStream(path, body) && !wantsUsage });
}

async function callUpstream(call: Call, upstream: Upstream, body: Fields, signal: AbortSignal) {
  const { path, settings } = call;
  const fetchWithinBudgets = createLimitedFetch(call, upstream);
  // The URL of an upstream includes its version, as in https://api.openai.com/v1.
  const url = upstream.url + path.slice("/v1".length);
  const reply = await fetchWithinBudgets(url, {
    method: "POST",
    headers: createHeaders(upstream, path),
    // The body is serialised again, so that the provider reads the same value of a field that was sent twice.
    body: JSON.stringify(toUpstreamBody(path, body, upstream, settings)),
    redirect: "error",
    signal,
  });

  // A 401 is not relayed: it may quote a part of the gateway's key, and callers would suspect their key.
  if (reply.status === 401) {
    throw new Error(`${upstream.name} rejects the key: check its keyVariable`);
  }
  return reply;
}

async function relay(
  reply: Response,
  response: ServerResponse,
  { hidesUsage }: { hidesUsage: boolean },
) {
  const headers = [...reply.headers].filter(([name]) => RELAYED_HEADERS.includes(name));
  response.writeHead(reply.status, headers.flat());

  if (reply.body && hidesUsage) await pipeline(hideUsage(reply.body), response);
  else await pipeline(reply.body ?? [], response);
}

function createLimitedFetch({ limiter, caller }: Call, upstream: Upstream) {
  return limitModelFetch({
    limiter,
    budgets: [
      { policy: "user", key: caller.user },
      { policy: "org", key: caller.org },
    ],
    provider: { policy: "provider", key: upstream.name },
    prices: upstream.models,
    otherPaths: "reject",
  });
}

/** No header of the caller is passed on: some, such as anthropic-beta, can change the price. */
function createHeaders({ url, keyVariable }: Upstream, path: ApiPath): Headers {
  const headers = new Headers({ "content-type": "application/json" });
  // After a stream, llama.cpp closes its connection unannounced, which can fail the next call.
  // Without TLS, a new one is cheap.
  if (url.startsWith("http:")) headers.set("connection", "close");

  const key = keyVariable === undefined ? undefined : process.env[keyVariable];
  if (path === "/v1/messages") {
    headers.set("anthropic-version", "2023-06-01");
    if (key) headers.set("x-api-key", key);
  } else if (key) {
    headers.set("authorization", `Bearer ${key}`);
  }
  return headers;
}
