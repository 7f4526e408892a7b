// The errors that callers receive, the same at every frontend. Over HTTP they are problem details (RFC 9457).

import { TidegateError } from "tidegate";
import { NotStoredError } from "tidegate-control/base";
import * as v from "valibot";
import { count, resource, text } from "./json-schemas.ts";

export const PROBLEM_TYPE = "application/problem+json";

/** All kinds of problems, with their HTTP status, their gRPC status and their title. */
export const PROBLEMS = {
  "invalid-request": { status: 400, grpc: "invalidArgument", title: "The request is not valid" },
  unauthenticated: { status: 401, grpc: "unauthenticated", title: "The caller is not identified" },
  forbidden: { status: 403, grpc: "permissionDenied", title: "The caller lacks the permission" },
  "unknown-policy": { status: 404, grpc: "notFound", title: "There is no such policy" },
  "not-found": { status: 404, grpc: "notFound", title: "The path or the resource does not exist" },
  "method-not-allowed": {
    status: 405,
    grpc: "unimplemented",
    title: "The path does not support this method",
  },
  "request-timeout": {
    status: 408,
    grpc: "deadlineExceeded",
    title: "The request took too long to arrive",
  },
  conflict: { status: 409, grpc: "aborted", title: "The change conflicts with the current state" },
  "body-too-large": { status: 413, grpc: "resourceExhausted", title: "The body is too large" },
  "unsupported-media-type": {
    status: 415,
    grpc: "invalidArgument",
    title: "The body's type is not supported",
  },
  "header-too-large": {
    status: 431,
    grpc: "resourceExhausted",
    title: "The request's header is too large",
  },
  "internal-error": { status: 500, grpc: "internal", title: "The service failed" },
  "not-stored": { status: 503, grpc: "unavailable", title: "The change could not be stored" },
  "store-unavailable": { status: 503, grpc: "unavailable", title: "The store could not decide" },
  overloaded: { status: 503, grpc: "unavailable", title: "The service is overloaded" },
  stopping: { status: 503, grpc: "unavailable", title: "The service is stopping" },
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
    const { status, title } = PROBLEMS[this.kind];
    const type = `urn:problem-type:tidegate:${this.kind}`;
    return { type, title, status, detail: this.message, field: this.field };
  }
}

/** Created once, because overload fails many calls with it, and a stack trace takes longer than a decision. */
const STORE_PROBLEM = new ProblemError(
  "store-unavailable",
  "The store could not decide; try again.",
);

/** Converts an error for the caller. Internal errors and store failures also go to `unexpected`, with their details. */
export function toProblemError(error: unknown, unexpected: (error: unknown) => void): ProblemError {
  if (error instanceof ProblemError) return error;
  if (error instanceof NotStoredError) return new ProblemError(error.kind, error.message);

  const expected = error instanceof TidegateError ? toExpectedProblem(error) : undefined;
  if (expected !== undefined) return expected;

  unexpected(error);
  if (error instanceof TidegateError && error.code === "STORE_UNAVAILABLE") return STORE_PROBLEM;
  return new ProblemError("internal-error", "Internal error; see the service's log for the cause.");
}

/** Converts the errors of the limiter that are no fault of the service. */
function toExpectedProblem({ code, message, field }: TidegateError): ProblemError | undefined {
  if (code === "INVALID_REQUEST") return new ProblemError("invalid-request", message, field);
  if (code === "UNKNOWN_POLICY") return new ProblemError("unknown-policy", message, field);
  if (code === "LIMITER_CLOSED") {
    return new ProblemError("stopping", "The service is stopping; try another node.");
  }
  return undefined;
}
