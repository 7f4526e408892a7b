// Sends the responses of the HTTP port and the admin port.

import type { ServerResponse } from "node:http";
import { PROBLEM_TYPE, type ProblemError } from "../../base/problem.ts";

/** Media type of all responses except problems. */
const JSON_TYPE = "application/json; charset=utf-8";
export const NO_STORE = { "Cache-Control": "no-store" };
const CHALLENGE = { "WWW-Authenticate": 'Bearer realm="tidegate"' };

/** Sends a body, by default JSON. While the service drains, it closes the connection, so that the client moves on. */
export function sendBody(
  response: ServerResponse,
  readiness: { readonly draining: boolean },
  status: number,
  body: string | Buffer,
  headers?: Readonly<Record<string, string>>,
): void {
  const all: Record<string, string | number> = {
    "Content-Type": JSON_TYPE,
    "Content-Length": Buffer.byteLength(body),
    ...headers,
  };
  if (readiness.draining) all.Connection = "close";
  response.writeHead(status, all);
  response.end(body);
}

/** Sends a problem. One that passes by itself (503) says when to try again. */
export function sendProblem(
  response: ServerResponse,
  readiness: { readonly draining: boolean },
  { details: problem }: ProblemError,
): void {
  const retry = problem.status === 503 ? { "Retry-After": "1" } : undefined;
  const challenge = problem.status === 401 ? CHALLENGE : undefined;
  const all = {
    ...NO_STORE,
    "X-Content-Type-Options": "nosniff",
    ...retry,
    ...challenge,
    "Content-Type": PROBLEM_TYPE,
  };
  sendBody(response, readiness, problem.status, JSON.stringify(problem), all);
}
