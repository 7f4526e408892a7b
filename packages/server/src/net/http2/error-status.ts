// Converts errors to gRPC statuses, without internal details.

import { type FieldPath, TidegateError } from "tidegate";
import { withPath } from "tidegate/validation";
import { ProblemError } from "../../base/problem.ts";
import { isCallersError } from "../../base/request-error.ts";
import { WireError } from "../protobuf/wire-reader.ts";
import { type CallStatus, STATUS } from "./status.ts";

/** Codes for the errors of access, by HTTP status. */
const CODES: Readonly<Record<number, number>> = {
  401: STATUS.unauthenticated,
  403: STATUS.permissionDenied,
  404: STATUS.notFound,
};

/** Returns the status for an invalid request. */
export function invalidArgument(details: string): CallStatus {
  return { code: STATUS.invalidArgument, details };
}

/** Converts an error to a status. Internal errors and store failures also go to `unexpected`, with their details. */
export function statusOf(error: unknown, unexpected: (error: unknown) => void): CallStatus {
  if (error instanceof TidegateError) {
    if (isCallersError(error)) {
      const code = error.code === "UNKNOWN_POLICY" ? STATUS.notFound : STATUS.invalidArgument;
      return { code, details: withPath(error, protoPath).message };
    }
    if (error.code === "STORE_UNAVAILABLE") {
      unexpected(error);
      return { code: STATUS.unavailable, details: "the store could not decide; try again" };
    }
    if (error.code === "LIMITER_CLOSED") {
      return { code: STATUS.unavailable, details: "the service is stopping; try another node" };
    }
  }
  if (error instanceof WireError) return invalidArgument(error.message);
  if (error instanceof ProblemError) {
    return { code: CODES[error.problem.status] ?? STATUS.internal, details: error.message };
  }
  unexpected(error);
  return { code: STATUS.internal, details: "internal error" };
}

/** Replaces the limiter's field name `ttl` by the `ttl_ms` of the proto file. */
function protoPath(path: FieldPath): FieldPath {
  return path[0] === "ttl" ? ["ttl_ms"] : path;
}
