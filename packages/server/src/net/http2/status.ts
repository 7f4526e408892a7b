// Statuses of gRPC, and how they are sent.

import type { IncomingHttpHeaders } from "node:http2";
import { unescape as percentDecode } from "node:querystring";
import { literal } from "./hpack.ts";

export const STATUS = {
  ok: 0,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  aborted: 10,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16,
} as const;

export interface CallStatus {
  readonly code: number;
  readonly details: string;
}

/** Many clients accept no more than 8 KB of headers. */
const MAX_DETAILS = 4_096;

export const OK_TRAILERS = literal("grpc-status", "0");

/** The headers of each response. 0x88 is ":status 200". */
export const RESPONSE_HEADERS = Buffer.concat([
  Buffer.from([0x88]),
  literal("content-type", "application/grpc"),
]);

/** The response to a request that is not gRPC, such as that of a browser. */
export const NOT_GRPC_RESPONSE = {
  headers: Buffer.concat([literal(":status", "415"), literal("content-type", "text/plain")]),
  body: Buffer.from("This port serves gRPC: send POST with content-type application/grpc.\n"),
  trailers: encodeTrailers({ code: STATUS.unimplemented, details: "not gRPC" }),
};

/** Encodes the trailers of a failed call. */
export function encodeTrailers({ code, details }: CallStatus): Buffer {
  // Printable ASCII is sent as it is, except for "%".
  let text = details
    .slice(0, MAX_DETAILS)
    .toWellFormed()
    .replace(/[^ -$&-~]+/g, (other) => encodeURIComponent(other));
  // Cut between characters, never in an escape.
  if (text.length > MAX_DETAILS) text = text.slice(0, MAX_DETAILS).replace(/%.?$/, "");
  return Buffer.concat([literal("grpc-status", `${code}`), literal("grpc-message", text)]);
}

/** For a client: returns why a call failed, by its headers and trailers. */
export function describeFailure(headers: IncomingHttpHeaders): string {
  const { "grpc-status": grpc, "grpc-message": details = "", ":status": http } = headers;
  if (grpc !== undefined) return `gRPC status ${grpc}: ${percentDecode(String(details))}`;
  if (http !== undefined) return `HTTP status ${http} without a gRPC status`;
  return "the connection was closed";
}
