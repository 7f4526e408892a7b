// Describes errors in requests to their callers, the same over HTTP and gRPC.

import type { TidegateError } from "tidegate";

/**
 * Returns the message. For a request of a batch, it starts with the full path of the field, such as `requests[0].cost`.
 */
export function describeRequestError(error: TidegateError): string {
  const match = /^(requests\[\d+\]): /.exec(error.message);
  if (match === null) return error.message;
  const rest = error.message.slice(match[0].length);
  const prefix = match[1]!;
  const name = error.field?.slice(prefix.length + 1);
  const named = name !== undefined && name !== "" && rest.startsWith(`${name} `);
  return named ? `${prefix}.${rest}` : `${error.field ?? prefix}: ${rest}`;
}
