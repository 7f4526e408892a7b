// Finds the handler of a request by its path and method, and answers errors as problems.

import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { ProblemError, problemOf } from "../../base/problem.ts";
import { sendProblem } from "./answer.ts";

/** If it rejects, the caller gets the error as a problem. */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

/** Handlers by path. A path that ends with "*" is a prefix. */
export type HttpRoutes = Record<string, HttpHandler>;

interface RouterOptions {
  readonly readiness: { readonly draining: boolean };
  readonly unexpected: (error: unknown) => void;
}

/** @param hint follows "Unknown path" in the answer to one. */
export function createRouter(
  routes: HttpRoutes,
  hint: string,
  { readiness, unexpected }: RouterOptions,
): RequestListener {
  const exact = new Map(Object.entries(routes));
  const prefixes = [...exact].filter(([path]) => path.endsWith("*"));
  const unknown = () => Promise.reject(new ProblemError("not-found", `Unknown path; ${hint}.`));
  return (request, response) => {
    const path = pathOf(request);
    const handler =
      exact.get(path) ?? prefixes.find(([start]) => path.startsWith(start.slice(0, -1)))?.[1];
    (handler ?? unknown)(request, response).catch((error: unknown) => {
      sendProblem(response, readiness, problemOf(error, unexpected));
    });
  };
}

/** Returns a handler that accepts only these methods. */
export function only(methods: readonly string[], handler: HttpHandler): HttpHandler {
  return (request, response) =>
    methods.includes(request.method!)
      ? handler(request, response)
      : Promise.reject(wrongMethod(methods, response));
}

export function get(handler: HttpHandler): HttpHandler {
  return only(["GET", "HEAD"], handler);
}

/** Sets the header Allow, and returns the problem. */
export function wrongMethod(methods: readonly string[], response: ServerResponse): ProblemError {
  const allow = methods.join(", ");
  response.setHeader("Allow", allow);
  const detail = `This path supports ${allow}, not ${response.req.method}.`;
  return new ProblemError("method-not-allowed", detail);
}

export function pathOf({ url }: IncomingMessage): string {
  return url!.split("?", 1)[0]!;
}

export function queryOf(request: IncomingMessage): string {
  return request.url!.slice(pathOf(request).length + 1);
}
