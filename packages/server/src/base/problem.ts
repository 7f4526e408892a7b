// Error responses over HTTP, as problem details (RFC 9457).

import { TidegateError } from "tidegate";
import { isCallersError } from "./request-error.ts";

export const PROBLEM_TYPE = "application/problem+json";

/** All kinds of problems. The name is the last part of `Problem.type`. */
export type ProblemName =
  | "invalid-request"
  | "unauthenticated"
  | "forbidden"
  | "unknown-policy"
  | "not-found"
  | "method-not-allowed"
  | "conflict"
  | "not-stored"
  | "body-too-large"
  | "unsupported-media-type"
  | "header-too-large"
  | "request-timeout"
  | "store-unavailable"
  | "overloaded"
  | "stopping"
  | "internal-error";

const STATUS: Readonly<Record<ProblemName, readonly [number, string]>> = {
  "invalid-request": [400, "The request is not valid"],
  unauthenticated: [401, "The caller is not identified"],
  forbidden: [403, "The caller lacks the right"],
  "unknown-policy": [404, "There is no such policy"],
  "not-found": [404, "Unknown path"],
  "method-not-allowed": [405, "The path does not support this method"],
  "request-timeout": [408, "The request took too long to arrive"],
  conflict: [409, "The change conflicts with the current state"],
  "not-stored": [503, "The change could not be stored"],
  "body-too-large": [413, "The body is too large"],
  "unsupported-media-type": [415, "The body's type is not supported"],
  "header-too-large": [431, "The request's header is too large"],
  "internal-error": [500, "The service failed"],
  "store-unavailable": [503, "The store could not decide"],
  overloaded: [503, "The service is overloaded"],
  stopping: [503, "The service is stopping"],
};

/** The body of an error response. `type` is an identifier, not a URL to open. */
export interface Problem {
  readonly type: string;
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  /** Path of the invalid field, e.g. "cost" or "requests[3].key". */
  readonly field?: string;
}

/** Thrown for an invalid request. The caller receives `problem`. */
export class ProblemError extends Error {
  readonly problem: Problem;

  constructor(name: ProblemName, detail: string, field?: string) {
    super(detail);
    this.problem = createProblem(name, detail, field);
  }
}

export function createProblem(name: ProblemName, detail: string, field?: string): Problem {
  const [status, title] = STATUS[name];
  const problem = { type: `urn:problem-type:tidegate:${name}`, title, status, detail };
  return field === undefined ? problem : { ...problem, field };
}

/** Converts an error to a problem. Internal errors and store failures also go to `unexpected`, with their details. */
export function problemOf(error: unknown, unexpected: (error: unknown) => void): Problem {
  if (error instanceof ProblemError) return error.problem;
  if (error instanceof TidegateError) {
    if (isCallersError(error)) {
      const name = error.code === "UNKNOWN_POLICY" ? "unknown-policy" : "invalid-request";
      return createProblem(name, error.message, error.field);
    }
    if (error.code === "STORE_UNAVAILABLE") {
      unexpected(error);
      return createProblem("store-unavailable", "The store could not decide; try again.");
    }
    if (error.code === "LIMITER_CLOSED") {
      return createProblem("stopping", "The service is stopping; try another node.");
    }
  }
  unexpected(error);
  return createProblem("internal-error", "Internal error; the log of the service has the cause.");
}
