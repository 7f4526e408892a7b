// The paths of the HTTP port.

import { readFile } from "node:fs/promises";
import type { RequestListener, ServerResponse } from "node:http";
import { ProblemError, problemOf } from "../../base/problem.ts";
import { sendJson, sendProblem } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import type { DoorContext, HttpHandler } from "../door.ts";
import { BATCH_ROUTE } from "./batch-route.ts";
import { LIMITER_ROUTES, type LimiterRoute } from "./limiter-routes.ts";

export const V1_ROUTES = { ...LIMITER_ROUTES, batch: BATCH_ROUTE };

const GET = ["GET", "HEAD"];
/** The status of a span whose client did not wait for the response, as in nginx. */
const CLIENT_LEFT = 499;

interface Route {
  /** The accepted methods. */
  readonly methods: readonly string[];
  readonly answer: HttpHandler;
}

const OPENAPI = new URL("../../../openapi.json", import.meta.url);

/** Creates the routes, by path. */
export function createRoutes(options: DoorContext): ReadonlyMap<string, Route> {
  const { readiness } = options;
  const get = (answer: (response: ServerResponse) => void | Promise<void>): Route => {
    return { methods: GET, answer: async (_request, response) => answer(response) };
  };
  // One text for all responses: a client may ask a thousand times and read none.
  let document: Promise<string> | undefined;
  return new Map<string, Route>([
    ...Object.entries(V1_ROUTES).map(
      ([name, route]) => [`/v1/${name}`, createLimiterRoute(options, name, route)] as const,
    ),
    [
      "/openapi.json",
      get(async (response) => {
        document ??= readFile(OPENAPI, "utf8");
        sendJson(response, readiness, 200, await document);
      }),
    ],
    ["/healthz", get((response) => sendJson(response, readiness, 200, '{"alive":true}'))],
    [
      "/readyz",
      get((response) => {
        const answer = readiness.check();
        const headers = { "Cache-Control": "no-store" };
        sendJson(response, readiness, answer.ready ? 200 : 503, JSON.stringify(answer), headers);
      }),
    ],
  ]);
}

/** Creates the request handler of the HTTP port. */
export function createListener(options: DoorContext): RequestListener {
  const { readiness, unexpected } = options;
  const routes = createRoutes(options);
  const mounted = Array.from(options.httpRoutes, ([prefix, answer]) => {
    return { prefix, methods: GET, answer };
  });
  return (request, response) => {
    const path = request.url!.split("?", 1)[0]!;
    const route = routes.get(path) ?? mounted.find(({ prefix }) => path.startsWith(prefix));
    if (route === undefined) {
      const detail = path.startsWith("/admin/")
        ? "The admin API is on the admin port, by default 8082."
        : "Unknown path; /openapi.json lists all paths.";
      sendProblem(response, readiness, new ProblemError("not-found", detail));
    } else if (!route.methods.includes(request.method!)) {
      const allow = route.methods.join(", ");
      const detail = `${path} supports ${allow}, not ${request.method}.`;
      const headers = { Allow: allow };
      sendProblem(response, readiness, new ProblemError("method-not-allowed", detail), headers);
    } else {
      route.answer(request, response).catch((error: unknown) => {
        sendProblem(response, readiness, problemOf(error, unexpected));
      });
    }
  };
}

function createLimiterRoute(
  context: DoorContext,
  name: string,
  { query, maxBytes, answer }: LimiterRoute,
): Route {
  const { access, tracing, timers, readiness, metrics } = context;
  const observe = metrics.timer("http", name);
  return {
    methods: query ? GET : ["POST"],
    async answer(request, response) {
      const caller = access.identify(request.socket, request.headers);
      const endSpan = tracing?.http(request.method!, `/v1/${name}`, request.headers);
      let result: unknown;
      if (endSpan !== undefined)
        response.on("close", () =>
          endSpan(response.headersSent ? response.statusCode : CLIENT_LEFT, result),
        );
      const input = query ? queryOf(request.url!) : await receiveJson(request, maxBytes);
      const startedMs = timers.now();
      try {
        const written = await answer(input, caller, context);
        result = written.result;
        sendJson(response, readiness, 200, written.json, written.headers);
      } finally {
        observe(timers.now() - startedMs);
      }
    },
  };
}

function queryOf(url: string): string {
  const mark = url.indexOf("?");
  return mark < 0 ? "" : url.slice(mark + 1);
}
