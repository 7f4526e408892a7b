// The paths of the HTTP port, and the steps that all routes under /v1 share: identify the caller, read the input, and
// send the answer of the route.

import { readFile } from "node:fs/promises";
import type { RequestListener } from "node:http";
import { ProblemError } from "../../base/problem.ts";
import { sendBody } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import { createRouter, get, type HttpHandler, only, queryOf } from "../../net/http/router.ts";
import type { DoorContext } from "../door.ts";
import { createProbes } from "../probes.ts";
import { BATCH_ROUTE } from "./batch-route.ts";
import { LIMITER_ROUTES, type LimiterRoute } from "./limiter-routes.ts";

export const V1_ROUTES = { ...LIMITER_ROUTES, batch: BATCH_ROUTE };

/** The status of a span whose client did not wait for the response, as in nginx. */
const CLIENT_LEFT = 499;

const OPENAPI = new URL("../../../openapi.json", import.meta.url);

/** Creates the request handler of the HTTP port. */
export function createListener(context: DoorContext): RequestListener {
  // One text for all responses: a client may ask a thousand times and read none.
  let document: Promise<string> | undefined;
  const routes = {
    ...context.httpRoutes,
    ...createProbes(context),
    ...Object.fromEntries(
      Object.entries(V1_ROUTES).map(([name, route]) => [
        `/v1/${name}`,
        handlerOf(context, name, route),
      ]),
    ),
    "/openapi.json": get(async (_, response) => {
      document ??= readFile(OPENAPI, "utf8");
      sendBody(response, context.readiness, 200, await document);
    }),
    "/admin/*": async () => {
      throw new ProblemError("not-found", "The admin API is on the admin port, by default 8082.");
    },
  };
  return createRouter(routes, "/openapi.json lists all paths", context);
}

function handlerOf(
  context: DoorContext,
  name: string,
  { query, maxBytes, answer }: LimiterRoute,
): HttpHandler {
  const { access, tracing, timers, readiness, metrics } = context;
  const observe = metrics.timer("http", name);
  const handler: HttpHandler = async (request, response) => {
    const caller = access.identify(request.socket, request.headers);
    const endSpan = tracing?.http(request.method!, `/v1/${name}`, request.headers);
    let result: unknown;
    if (endSpan !== undefined)
      response.on("close", () =>
        endSpan(response.headersSent ? response.statusCode : CLIENT_LEFT, result),
      );
    const input = query ? queryOf(request) : await receiveJson(request, maxBytes);
    const startedMs = timers.now();
    try {
      const written = await answer(input, caller, context);
      result = written.result;
      sendBody(response, readiness, 200, written.json, written.headers);
    } finally {
      observe(timers.now() - startedMs);
    }
  };
  return query ? get(handler) : only(["POST"], handler);
}
