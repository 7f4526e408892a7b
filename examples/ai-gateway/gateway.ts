// A streaming proxy for model APIs, with budgets for each user and each organisation. This file authenticates the
// caller and routes the request. forward.ts calls the model.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { Limiter } from "tidegate";
import { forward } from "./forward.ts";
import { pathOf, sendError, sendJson } from "./http.ts";
import { isApiPath } from "./requests.ts";
import { type GatewaySettings, hashOf } from "./settings.ts";

/** For each user. It bounds the memory of bodies, which are read before the budget can decide. */
const MAX_OPEN_REQUESTS = 16;
/** Connections stay longer than those of most load balancers. A request must arrive within a minute. */
const TIMEOUTS = { keepAliveTimeout: 65_000, requestTimeout: 60_000 };

export function createGateway(limiter: Limiter, settings: GatewaySettings): Server {
  const callersByKeyHash = new Map(settings.callers.map((caller) => [caller.keySha256, caller]));
  const openRequestsByUser = new Map<string, number>();
  const countOpenRequests = (user: string) => openRequestsByUser.get(user) ?? 0;

  async function route(request: IncomingMessage, response: ServerResponse) {
    const path = pathOf(request);
    if (path === "/healthz") return sendHealth(response, limiter);

    const caller = callersByKeyHash.get(hashOf(readApiKey(request)));
    if (caller === undefined) return sendError(response, 401, "The API key is unknown.");

    if (request.method === "GET" && path === "/v1/models") {
      return sendJson(response, 200, listModels(settings));
    }
    if (request.method !== "POST" || !isApiPath(path)) {
      return sendError(response, 404, "There is no such API.");
    }

    const { user } = caller;
    if (countOpenRequests(user) >= MAX_OPEN_REQUESTS) {
      return sendError(response, 429, "Too many of your requests are open.");
    }

    openRequestsByUser.set(user, countOpenRequests(user) + 1);
    try {
      await forward(request, response, { limiter, settings, path, caller });
    } finally {
      openRequestsByUser.set(user, countOpenRequests(user) - 1);
    }
  }

  return createServer(TIMEOUTS, (request, response) =>
    route(request, response).catch((error) => sendFailure(response, error)),
  );
}

/** Anthropic's clients send the key in x-api-key, and OpenAI's as a bearer token. */
function readApiKey({ headers }: IncomingMessage): string {
  const bearerToken = headers.authorization?.replace(/^Bearer /i, "");
  return String(headers["x-api-key"] ?? bearerToken ?? "");
}

function sendHealth(response: ServerResponse, limiter: Limiter): Promise<void> {
  return limiter.ping().then(
    () => sendJson(response, 200, { status: "ok" }),
    () => sendError(response, 503, "The store of the budgets does not answer."),
  );
}

function sendFailure(
  response: ServerResponse,
  error: Error & { cause?: NodeJS.ErrnoException },
): void {
  if (response.headersSent || response.destroyed) {
    response.destroy();
  } else if (error instanceof RangeError) {
    // The body has overflowed the stack.
    sendError(response, 400, "The JSON is nested too deeply.");
  } else {
    console.error(`A call failed: ${error.cause?.message || error.cause?.code || error.message}`);
    sendError(response, 502, "The gateway got no answer from the provider.");
  }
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
