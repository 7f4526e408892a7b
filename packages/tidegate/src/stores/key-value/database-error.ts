// The errors of a database, as the store reports them.

import { unavailable } from "../../errors.ts";
import { messageOf } from "../../platform/message-of.ts";

/** Returns the error of an outage. */
export function databaseError(reason: string, cause?: unknown): Error {
  return unavailable(`the store's database has failed: ${reason}`, reason, cause);
}

/** Returns the message of a driver's error, with advice if the connection was refused. */
export function describeFailure(error: unknown): string {
  // If a host has several addresses, the error of a connection has no message of its own.
  const message = messageOf(error instanceof AggregateError ? (error.errors[0] ?? error) : error);
  if (!message.includes("ECONNREFUSED")) return message;

  return `${message}; check that the database is running, and that the url has the right host and port`;
}
