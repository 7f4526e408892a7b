// The error for a port that cannot be listened on.

import { TidegateError } from "tidegate";
import { messageOf } from "tidegate/validation";

/** Creates the error, naming the option, the address and the cause. */
export function listenError(
  field: "httpPort" | "grpcPort" | "adminPort" | "peersPort" | "respPort",
  host: string,
  port: number,
  cause: unknown,
): TidegateError {
  const text = messageOf(cause);
  const reason = text.includes("EADDRINUSE")
    ? "another program already listens there"
    : text.includes("EACCES")
      ? "permission denied (ports below 1024 need a privilege)"
      : text;
  return new TidegateError(
    "INVALID_OPTION",
    `${field} must be a free port, got ${port} on ${host}: ${reason}`,
    { field, cause },
  );
}
