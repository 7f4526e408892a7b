// The paths of the HTTP port.

import { readFile } from "node:fs/promises";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Decision } from "tidegate";
import { createProblem, problemOf } from "../../base/problem.ts";
import type { Timers } from "../../base/timers.ts";
import type { Configuration } from "../../configuration.ts";
import { sendJson, sendProblem } from "../../net/http/answer.ts";
import { receiveJson } from "../../net/http/receive-json.ts";
import type { Readiness } from "../../node/readiness.ts";
import type { ServiceTelemetry } from "../../node/service-telemetry.ts";
import type { Tracing } from "../../telemetry/tracing.ts";
import { GATE_PREFIX } from "../gate/gate.ts";
import { type BatchOptions, createBatchRoute } from "./batch-route.ts";
import { withProblem } from "./decision-json.ts";
import { LIMITER_ROUTES, type LimiterRoute } from "./limiter-routes.ts";

/** The parts of the service that HTTP uses. */
export interface HttpOptions extends BatchOptions {
  readonly telemetry: ServiceTelemetry;
  /** Returns the id by which `explain` finds a denial. */
  readonly denialId: (decision: Decision, cost: number) => string;
  /** Returns the current gates. A reload changes them. */
  readonly gates: () => Configuration["gates"];
  readonly tracing?: Tracing | undefined;
  readonly timers: Timers;
  readonly readiness: Readiness;
}

const GET = ["GET", "HEAD"];
/** The status of a span whose client did not wait for the response, as in nginx. */
const CLIENT_LEFT = 499;

interface Route {
  /** The accepted methods. */
  readonly methods: readonly string[];
  readonly answer: (request: IncomingMessage, response: ServerResponse) => Promise<void>;
}

const OPENAPI = new URL("../../../openapi.json", import.meta.url);

/** Creates the routes, by path. */
export function createRoutes(options: HttpOptions): ReadonlyMap<string, Route> {
  const { readiness } = options;
  const get = (answer: (response: ServerResponse) => void | Promise<void>): Route => {
    return { methods: GET, answer: async (_request, response) => answer(response) };
  };
  // One text for all responses: a client may ask a thousand times and read none.
  let document: Promise<string> | undefined;
  return new Map<string, Route>([
    ...[...LIMITER_ROUTES, createBatchRoute(options)].map(
      (route) => [route.path, createLimiterRoute(options, route)] as const,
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
export function createListener(options: HttpOptions, answerGate: Route["answer"]): RequestListener {
  const { readiness, unexpected } = options;
  const routes = createRoutes(options);
  const gate: Route = { methods: GET, answer: answerGate };
  return (request, response) => {
    const path = request.url!.split("?", 1)[0]!;
    const route = routes.get(path) ?? (path.startsWith(GATE_PREFIX) ? gate : undefined);
    if (route === undefined) {
      const detail = path.startsWith("/admin/")
        ? "The admin API is on the admin port, by default 8082."
        : "Unknown path; /openapi.json lists all paths.";
      sendProblem(response, readiness, createProblem("not-found", detail));
    } else if (!route.methods.includes(request.method!)) {
      const allow = route.methods.join(", ");
      const detail = `${path} supports ${allow}, not ${request.method}.`;
      const headers = { Allow: allow };
      sendProblem(response, readiness, createProblem("method-not-allowed", detail), headers);
    } else {
      route.answer(request, response).catch((error: unknown) => {
        sendProblem(response, readiness, problemOf(error, unexpected));
      });
    }
  };
}

function createLimiterRoute(
  { limiter, access, tracing, timers, readiness, telemetry, denialId }: HttpOptions,
  { name, method, path, maxBytes, answer }: LimiterRoute,
): Route {
  const observe = telemetry.timer("http", name);
  return {
    methods: method === "GET" ? GET : [method],
    async answer(request, response) {
      const caller = access.identify(request.socket, request.headers);
      const endSpan = tracing?.http(request.method!, path, request.headers);
      let result: unknown;
      if (endSpan !== undefined)
        response.on("close", () =>
          endSpan(response.headersSent ? response.statusCode : CLIENT_LEFT, result),
        );
      const input = method === "GET" ? queryOf(request.url!) : await receiveJson(request, maxBytes);
      const startedMs = timers.now();
      try {
        const written = await answer(input, caller, { limiter, access });
        const { json, headers, denied } = written;
        result = written.result;
        const body = denied
          ? withProblem(json, denied.decision, denialId(denied.decision, denied.cost))
          : json;
        sendJson(response, readiness, 200, body, headers);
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
