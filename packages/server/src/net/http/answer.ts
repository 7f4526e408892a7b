// Sends the responses of the HTTP port.

import type { ServerResponse } from "node:http";
import { PROBLEM_TYPE, type ProblemError } from "../../base/problem.ts";

/** Media type of all responses except problems. */
const JSON_TYPE = "application/json; charset=utf-8";
const CHALLENGE = { "WWW-Authenticate": 'Bearer realm="tidegate"' };

/** Sends JSON. While the service drains, it also closes the connection, so that the client can use another node. */
export function sendJson(
  response: ServerResponse,
  readiness: { readonly draining: boolean },
  status: number,
  json: string,
  headers?: Readonly<Record<string, string>>,
): void {
  const all: Record<string, string | number> = {
    "Content-Type": JSON_TYPE,
    "Content-Length": Buffer.byteLength(json),
    ...headers,
  };
  if (readiness.draining) all.Connection = "close";
  response.writeHead(status, all);
  response.end(json);
}

/** Sends a problem. One that passes by itself (503) says when to try again. */
export function sendProblem(
  response: ServerResponse,
  readiness: { readonly draining: boolean },
  { details: problem }: ProblemError,
  headers?: Readonly<Record<string, string>>,
): void {
  const retry = problem.status === 503 ? { "Retry-After": "1" } : undefined;
  const challenge = problem.status === 401 ? CHALLENGE : undefined;
  const all = { ...headers, ...retry, ...challenge, "Content-Type": PROBLEM_TYPE };
  sendJson(response, readiness, problem.status, JSON.stringify(problem), all);
}
