// Describes errors in requests to their callers, the same over HTTP and gRPC.

import type { TidegateError } from "tidegate";

/** Returns whether the request is at fault, not the service or its store. */
export function isCallersError(error: TidegateError): boolean {
  return error.code === "INVALID_REQUEST" || error.code === "UNKNOWN_POLICY";
}
