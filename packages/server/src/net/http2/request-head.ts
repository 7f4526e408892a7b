// The gRPC headers of a request: the method that they name, its deadline and its compression.

import type { IncomingHttpHeaders } from "node:http2";
import type { Method, Methods } from "./method.ts";
import { type CallStatus, STATUS } from "./status.ts";

export interface RequestHead {
  readonly method: Method;
  /** Infinity without a deadline. */
  readonly timeoutMs: number;
  /** Whether messages may be compressed with gzip. */
  readonly usesGzip: boolean;
}

/** Memory of the objects of a call, ours and Node's, and of a header field. */
const CALL_BYTES = 6_144;
const FIELD_BYTES = 128;
/** An error message repeats only so much of an unknown path. */
const MAX_SHOWN_PATH = 200;
const GRPC_CONTENT_TYPE = /^application\/grpc(\+proto)?( *;|$)/;

/** The units of grpc-timeout. */
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};

/**
 * An interceptor may add a header that the call already has. Node keeps the first token, and joins other values with
 * commas. This lets the last value count instead. `rawHeaders` has each name followed by its value.
 */
export function keepLastValues(headers: IncomingHttpHeaders, rawHeaders: readonly string[]): void {
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at];
    if (name === "authorization" || name === "grpc-timeout" || name === "grpc-encoding") {
      headers[name] = rawHeaders[at + 1];
    }
  }
}

export function isGrpc(headers: IncomingHttpHeaders): boolean {
  return headers[":method"] === "POST" && GRPC_CONTENT_TYPE.test(headers["content-type"] ?? "");
}

/** Returns the status of the call instead if the server cannot serve these headers. */
export function readHead(headers: IncomingHttpHeaders, methods: Methods): RequestHead | CallStatus {
  const path = headers[":path"] ?? "";
  const method = methods.get(path);
  if (method === undefined) {
    const details = `the server has no method ${path.slice(0, MAX_SHOWN_PATH)}`;
    return { code: STATUS.unimplemented, details };
  }

  const encoding = headers["grpc-encoding"] ?? "identity";
  if (encoding !== "identity" && encoding !== "gzip") {
    return { code: STATUS.unimplemented, details: 'grpc-encoding must be "identity" or "gzip"' };
  }

  const timeoutMs = readTimeoutMs(headers["grpc-timeout"]?.toString());
  if (timeoutMs === "invalid") {
    const details = 'grpc-timeout must be digits and a unit, such as "100m"';
    return { code: STATUS.invalidArgument, details };
  }

  return { method, timeoutMs, usesGzip: encoding === "gzip" };
}

/** Reads grpc-timeout: "100m" is 100 ms. */
function readTimeoutMs(text: string | undefined): number | "invalid" {
  if (text === undefined) return Number.POSITIVE_INFINITY;

  const unitMs = UNIT_MS[text.slice(-1)];
  const digits = text.slice(0, -1);
  return unitMs !== undefined && /^\d{1,8}$/.test(digits) ? Number(digits) * unitMs : "invalid";
}

/** Returns the memory of a call with these headers, without its messages. */
export function estimateMemory(headers: IncomingHttpHeaders): number {
  let bytes = CALL_BYTES;
  for (const name in headers) bytes += FIELD_BYTES + name.length + String(headers[name]).length;
  return bytes;
}
