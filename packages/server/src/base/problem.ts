// The errors that callers receive, the same at every frontend. Over HTTP they are problem details (RFC 9457).

import { TidegateError } from "tidegate";
import { NotStoredError } from "tidegate-control/base";
import * as v from "valibot";
import { count, resource, text } from "./json-schemas.ts";

export const PROBLEM_TYPE = "application/problem+json";

/** All kinds of problems, with their HTTP status, their gRPC status and their title. */
export const PROBLEMS = {
  "invalid-request": [400, "invalidArgument", "The request is not valid"],
  unauthenticated: [401, "unauthenticated", "The caller is not identified"],
  forbidden: [403, "permissionDenied", "The caller lacks the permission"],
  "unknown-policy": [404, "notFound", "There is no such policy"],
  "not-found": [404, "notFound", "The path or the resource does not exist"],
  "method-not-allowed": [405, "unimplemented", "The path does not support this method"],
  "request-timeout": [408, "deadlineExceeded", "The request took too long to arrive"],
  conflict: [409, "aborted", "The change conflicts with the current state"],
  "not-stored": [503, "unavailable", "The change could not be stored"],
  "body-too-large": [413, "resourceExhausted", "The body is too large"],
  "unsupported-media-type": [415, "invalidArgument", "The body's type is not supported"],
  "header-too-large": [431, "resourceExhausted", "The request's header is too large"],
  "internal-error": [500, "internal", "The service failed"],
  "store-unavailable": [503, "unavailable", "The store could not decide"],
  overloaded: [503, "unavailable", "The service is overloaded"],
  stopping: [503, "unavailable", "The service is stopping"],
} as const;

/** The last part of a problem's `type`. */
export type ProblemName = keyof typeof PROBLEMS;

export const problemDetails = resource(
  "Problem",
  {
    type: text("Identifier of the kind of problem; not a URL to open"),
    title: text(),
    status: count(),
    detail: text("The problem and its remedy"),
    field: v.optional(text("The invalid field, such as requests[3].cost")),
  },
  "Problem details, RFC 9457",
);

/** Thrown to reject a request. The caller receives the message. */
export class ProblemError extends Error {
  readonly kind: ProblemName;
  readonly field: string | undefined;

  constructor(kind: ProblemName, detail: string, field?: string) {
    super(detail);
    this.kind = kind;
    this.field = field;
  }

  get details(): v.InferOutput<typeof problemDetails> {
    const [status, , title] = PROBLEMS[this.kind];
    const type = `urn:problem-type:tidegate:${this.kind}`;
    return { type, title, status, detail: this.message, field: this.field };
  }
}

/** Converts an error for the caller. Internal errors and store failures also go to `unexpected`, with their details. */
export function toProblemError(error: unknown, unexpected: (error: unknown) => void): ProblemError {
  if (error instanceof ProblemError) return error;
  if (error instanceof NotStoredError) return new ProblemError(error.kind, error.message);
  const { code, message = "", field } = error instanceof TidegateError ? error : {};
  if (code === "INVALID_REQUEST") return new ProblemError("invalid-request", message, field);
  if (code === "UNKNOWN_POLICY") return new ProblemError("unknown-policy", message, field);
  if (code === "LIMITER_CLOSED")
    return new ProblemError("stopping", "The service is stopping; try another node.");
  unexpected(error);
  if (code === "STORE_UNAVAILABLE") return STORE_UNAVAILABLE;
  return new ProblemError("internal-error", "Internal error; see the service's log for the cause.");
}

/** Created once, because overload answers many calls with it, and a stack trace takes longer than a decision. */
const STORE_UNAVAILABLE = new ProblemError(
  "store-unavailable",
  "The store could not decide; try again.",
);
