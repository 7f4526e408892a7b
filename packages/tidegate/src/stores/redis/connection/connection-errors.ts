// ioredis rejects the commands of a failed connection with errors that do not give the reason. These functions
// recognise such errors, and build a better one from the last error of the connection itself.

import { isOtherProtocol } from "../faults.ts";
import type { Login } from "./connectors.ts";

/** Whether ioredis gave up on a command because it had no connection. */
export function isNoConnection(error: unknown): boolean {
  return (
    error instanceof Error &&
    (error.name === "MaxRetriesPerRequestError" ||
      error.name === "ClusterAllFailedError" ||
      error.message.startsWith("Connection is closed"))
  );
}

/** Creates the error "no connection (REASON)". */
export function connectionError(cause: unknown, { address, password }: Login): Error {
  // A Cluster wraps the error of the last node that it has tried.
  const { lastNodeError } = cause as { lastNodeError?: unknown };
  const error = lastNodeError ?? cause;

  // A host with several addresses fails with an AggregateError, which has a code but no message.
  const { message, code } = error as { message?: string; code?: string };
  let reason = message || code || String(error);

  if (password?.failure && reason.includes("WRONGPASS")) {
    reason = `the password could not be read: ${password.failure}`;
  }
  // A proxy passes an unknown TLS name to its default server, which mostly speaks HTTP.
  if (address.tls && isOtherProtocol(reason)) {
    reason = `the TLS name leads to another server: ${reason}`;
  }
  return new Error(`no connection (${reason})`, { cause });
}
