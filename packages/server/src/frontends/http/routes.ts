// The paths of the HTTP port, and the steps that all routes under /v1 share: identify the caller, read the input, and
// send the answer of the route.

import { readFile } from "node:fs/promises";
import type { RequestListener } from "node:http";
import { ProblemError } from "../../base/problem.ts";
import { type HttpAnswer, problemAnswer, sendBody } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import { type AnsweringRoute, createRouter, get, queryOf } from "../../net/http/router.ts";
import type { FrontendContext } from "../frontend.ts";
import { createProbes } from "../probes.ts";
import { BATCH_ROUTE } from "./batch-route.ts";
import { LIMITER_ROUTES, type LimiterRoute } from "./limiter-routes.ts";

export const V1_ROUTES = { ...LIMITER_ROUTES, batch: BATCH_ROUTE };

/** The status of a span whose client did not wait for the response, as in nginx. */
const CLIENT_LEFT = 499;

const OPENAPI = new URL("../../../openapi.json", import.meta.url);

export function createHttpRouter(context: FrontendContext): RequestListener {
  const v1Routes = Object.entries(V1_ROUTES).map(([name, route]) => [
    `/v1/${name}`,
    buildRoute(context, name, route),
  ]);

  // All responses share one string, because a client may ask a thousand times and read none of them.
  let openApiDocument: Promise<string> | undefined;

  const routes = {
    ...context.httpRoutes,
    ...createProbes(context),
    ...Object.fromEntries(v1Routes),
    "/openapi.json": get(async (_, response) => {
      openApiDocument ??= readFile(OPENAPI, "utf8");
      sendBody(response, context.readiness, 200, await openApiDocument);
    }),
    "/admin/*": async () => {
      throw new ProblemError("not-found", "The admin API is on the admin port, by default 8082.");
    },
  };
  return createRouter(routes, "/openapi.json lists all paths", context);
}

function buildRoute(
  context: FrontendContext,
  name: string,
  { query, maxBytes, answer }: LimiterRoute,
): AnsweringRoute {
  const { access, tracing, timers, metrics, unexpected } = context;
  const observeDuration = metrics.timer("http", name);

  return {
    method: query ? "GET" : "POST",
    async answer(request) {
      const { socket, headers } = request;
      const caller = access.identify(socket, headers);
      const endSpan = tracing?.http(request.method!, `/v1/${name}`, headers);

      // The duration excludes the upload of the body, and is not recorded if the body cannot be read.
      let startedMs: number | undefined;
      let response: HttpAnswer;
      try {
        const input = query ? queryOf(request) : await receiveJson(request, maxBytes);
        startedMs = timers.now();
        response = await answer(input, caller, context, socket);
      } catch (error) {
        response = problemAnswer(error, unexpected);
      }

      if (startedMs !== undefined) observeDuration(timers.now() - startedMs);
      endSpan?.(socket.writable ? response.status : CLIENT_LEFT, response.result);
      return response;
    },
  };
}
