// The paths of the HTTP port, and the steps that all routes under /v1 share: identify the caller, read the input, and
// send the answer of the route.

import { readFile } from "node:fs/promises";
import type { Caller } from "../../access/caller.ts";
import { andThen } from "../../base/now-or-later.ts";
import { ProblemError } from "../../base/problem.ts";
import { orProblem, sendBody } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import {
  type AnsweringRoute,
  createRouter,
  get,
  queryOf,
  type Router,
} from "../../net/http/router.ts";
import type { FrontendContext } from "../frontend.ts";
import { createProbes } from "../probes.ts";
import { BATCH_ROUTE } from "./batch-route.ts";
import { LIMITER_ROUTES, type LimiterRoute } from "./limiter-routes.ts";

export const V1_ROUTES = { ...LIMITER_ROUTES, batch: BATCH_ROUTE };

/** The status of a span whose client did not wait for the response, as in nginx. */
const CLIENT_LEFT = 499;

const OPENAPI = new URL("../../../openapi.json", import.meta.url);

export function createHttpRouter(context: FrontendContext): Router {
  // One string for all responses: a client may ask a thousand times and read none.
  let document: Promise<string> | undefined;
  const routes = {
    ...context.httpRoutes,
    ...createProbes(context),
    ...Object.fromEntries(
      Object.entries(V1_ROUTES).map(([name, route]) => [
        `/v1/${name}`,
        buildRoute(context, name, route),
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

function buildRoute(
  context: FrontendContext,
  name: string,
  { query, maxBytes, answer }: LimiterRoute,
): AnsweringRoute {
  const { access, tracing, timers, metrics, unexpected } = context;
  const observe = metrics.timer("http", name);
  const decide = (input: unknown, caller: Caller) => {
    const startedMs = timers.now();
    const decided = orProblem(() => answer(input, caller, context), unexpected);
    return andThen(decided, (written) => {
      observe(timers.now() - startedMs);
      return written;
    });
  };
  return {
    method: query ? "GET" : "POST",
    answer(request) {
      const { socket, headers } = request;
      const caller = access.identify(socket, headers);
      const endSpan = tracing?.http(request.method!, `/v1/${name}`, headers);
      const run = () => {
        const input = query ? queryOf(request) : receiveJson(request, maxBytes);
        return andThen(input, (given) => decide(given, caller));
      };
      if (endSpan === undefined) return run();
      return andThen(orProblem(run, unexpected), (written) => {
        endSpan(socket.writable ? written.status : CLIENT_LEFT, written.result);
        return written;
      });
    },
  };
}
