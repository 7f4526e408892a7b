// Finds the handler of a request by its path and method, and sends errors as problem details (RFC 9457).

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { nextTick, type Timers } from "tidegate-control/base";
import type { NowOrLater } from "../../base/now-or-later.ts";
import { ProblemError } from "../../base/problem.ts";
import { type HttpAnswer, problemAnswer, sendBody } from "./answer.ts";

/** If it throws or rejects, the caller gets the error as a problem. */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => NowOrLater<void>;

/** A route that returns its response, which the router sends. */
export interface AnsweringRoute {
  readonly method: "GET" | "POST";
  answer(request: IncomingMessage): Promise<HttpAnswer>;
}

/** Routes by path. A path that ends with "*" is a prefix. */
export type HttpRoutes = Record<string, HttpHandler | AnsweringRoute>;

/** The methods that a route accepts, by the method that it declares. */
const METHODS = { GET: ["GET", "HEAD"], POST: ["POST"] };

interface RouterOptions {
  readonly readiness: { readonly draining: boolean };
  readonly timers: Timers;
  readonly unexpected: (error: unknown) => void;
}

/** @param hint tells the caller of an unknown path which paths exist. */
export function createRouter(
  routes: HttpRoutes,
  hint: string,
  { readiness, timers, unexpected }: RouterOptions,
): RequestListener {
  const findRoute = indexRoutes(routes);

  async function handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const route = findRoute(pathOf(request));
    if (route === undefined) throw new ProblemError("not-found", `Unknown path; ${hint}.`);
    if (typeof route === "function") return route(request, response);

    requireMethod(METHODS[route.method], response);
    // A proxy may announce the body of its client and never send it. The next request would be read as that body.
    if (route.method === "GET" && announcesBody(request)) response.setHeader("Connection", "close");

    const answer = await route.answer(request);
    // Read from all connections before writing to any. That saves a saturated port 30 % of its processor time.
    await nextTick(timers);
    send(response, answer);
  }

  function send(response: ServerResponse, { status, body, headers }: HttpAnswer): void {
    sendBody(response, readiness, status, body, headers);
  }

  return (request, response) => {
    handle(request, response).catch((error) => send(response, problemAnswer(error, unexpected)));
  };
}

/** Returns a function that finds the route of a path. An exact match wins, and then the first prefix. */
function indexRoutes(routes: HttpRoutes) {
  const byPath = new Map(Object.entries(routes));
  const prefixRoutes = Object.entries(routes)
    .filter(([path]) => path.endsWith("*"))
    .map(([path, route]) => ({ prefix: path.slice(0, -1), route }));

  return (path: string) =>
    byPath.get(path) ?? prefixRoutes.find(({ prefix }) => path.startsWith(prefix))?.route;
}

function announcesBody({ headers }: IncomingMessage): boolean {
  return Number(headers["content-length"]) > 0 || headers["transfer-encoding"] !== undefined;
}

/** Restricts a handler to GET and HEAD. */
export function get(handler: HttpHandler): HttpHandler {
  return (request, response) => {
    requireMethod(METHODS.GET, response);
    return handler(request, response);
  };
}

function requireMethod(methods: readonly string[], response: ServerResponse): void {
  if (!methods.includes(response.req.method ?? "")) throw wrongMethod(methods, response);
}

/** Sets the header Allow, and returns the problem. */
export function wrongMethod(methods: readonly string[], response: ServerResponse): ProblemError {
  const allow = methods.join(", ");
  response.setHeader("Allow", allow);
  const detail = `This path supports ${allow}, not ${response.req.method}.`;
  return new ProblemError("method-not-allowed", detail);
}

export function pathOf({ url = "" }: Pick<IncomingMessage, "url">): string {
  const end = url.indexOf("?");
  return end === -1 ? url : url.slice(0, end);
}

export function queryOf(request: Pick<IncomingMessage, "url">): string {
  return (request.url ?? "").slice(pathOf(request).length + 1);
}
