// The headers of a request: checks them, and finds the method that they name. Sections refer to RFC 9113.

import type { HeaderField } from "./hpack.ts";
import type { Method, Methods } from "./method.ts";
import { type CallStatus, STATUS } from "./status.ts";

/** The checked headers of a request. Requests with equal headers share one, so it never changes. */
export interface RequestHead {
  readonly fields: readonly HeaderField[];
  /** Memory of a call with this head. */
  readonly heldBytes: number;
  readonly method: Method | undefined;
  readonly authorization: string | undefined;
  /** False for a request that is not gRPC, such as that of a browser. */
  readonly isGrpc: boolean;
  /** If it is set, the call ends at once with this status. */
  readonly rejection: CallStatus | undefined;
  /** Infinity without a deadline. */
  readonly timeoutMs: number;
  /** Whether messages may be compressed with gzip. */
  readonly usesGzip: boolean;
  readonly contentLength: number | undefined;
}

/** Memory of the objects of a call, and of a field. */
const CALL_BYTES = 1_024;
const FIELD_BYTES = 128;
/** An error message repeats only so much of an unknown path. */
const MAX_SHOWN_PATH = 200;

/** Section 8.3.1. */
const PSEUDO_HEADERS = [":method", ":scheme", ":path", ":authority"];
/** HTTP/2 forbids these (section 8.2.2). */
const CONNECTION_HEADERS = [
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
];
/** Upper case, control characters, the space, and anything beyond ASCII (section 8.2.1). */
const FORBIDDEN_IN_NAME = /[A-Z\0- \x7f-\xff]/;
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

/** Returns undefined if the request is malformed (section 8.1.1). */
export function readHead(
  fields: readonly HeaderField[],
  methods: Methods,
): RequestHead | undefined {
  if (!areWellFormed(fields)) return undefined;

  // If a name is repeated, its last value counts.
  const values = new Map(fields);
  const path = values.get(":path") ?? "";
  if (path === "" || !values.has(":method") || !values.has(":scheme")) return undefined;
  const contentLength = values.get("content-length");
  if (contentLength !== undefined && !/^\d{1,15}$/.test(contentLength)) return undefined;

  const method = methods.get(path);
  const encoding = values.get("grpc-encoding") ?? "identity";
  const timeoutMs = readTimeoutMs(values.get("grpc-timeout"));
  const isGrpc =
    values.get(":method") === "POST" && GRPC_CONTENT_TYPE.test(values.get("content-type") ?? "");
  return {
    fields,
    heldBytes: estimateMemory(fields),
    method,
    authorization: values.get("authorization"),
    isGrpc,
    rejection: isGrpc ? findRejection(path, method, encoding, timeoutMs) : undefined,
    timeoutMs: timeoutMs === "invalid" ? Number.POSITIVE_INFINITY : timeoutMs,
    usesGzip: encoding === "gzip",
    contentLength: contentLength === undefined ? undefined : Number(contentLength),
  };
}

/** Returns whether these fields may follow a body. */
export function areTrailers(fields: readonly HeaderField[]): boolean {
  return fields.every(([name]) => isValidName(name) && !name.startsWith(":"));
}

/** Pseudo-headers must be known and unique, and come before all regular fields (section 8.3). */
function areWellFormed(fields: readonly HeaderField[]): boolean {
  const pseudoNames: string[] = [];
  let hasRegularField = false;
  for (const [name, value] of fields) {
    if (name.startsWith(":")) {
      if (hasRegularField || pseudoNames.includes(name) || !PSEUDO_HEADERS.includes(name))
        return false;
      pseudoNames.push(name);
    } else {
      if (!isValidName(name) || CONNECTION_HEADERS.includes(name)) return false;
      if (name === "te" && value !== "trailers") return false;
      hasRegularField = true;
    }
  }
  return true;
}

function isValidName(name: string): boolean {
  return name !== "" && !FORBIDDEN_IN_NAME.test(name);
}

function findRejection(
  path: string,
  method: Method | undefined,
  encoding: string,
  timeoutMs: number | "invalid",
): CallStatus | undefined {
  if (method === undefined) {
    const details = `the server has no method ${path.slice(0, MAX_SHOWN_PATH)}`;
    return { code: STATUS.unimplemented, details };
  }
  if (encoding !== "identity" && encoding !== "gzip") {
    return { code: STATUS.unimplemented, details: 'grpc-encoding must be "identity" or "gzip"' };
  }
  if (timeoutMs === "invalid") {
    const details = 'grpc-timeout must be digits and a unit, such as "100m"';
    return { code: STATUS.invalidArgument, details };
  }
  return undefined;
}

/** Reads grpc-timeout: "100m" is 100 ms. */
function readTimeoutMs(text: string | undefined): number | "invalid" {
  if (text === undefined) return Number.POSITIVE_INFINITY;

  const unitMs = UNIT_MS[text.slice(-1)];
  const digits = text.slice(0, -1);
  return unitMs !== undefined && /^\d{1,8}$/.test(digits) ? Number(digits) * unitMs : "invalid";
}

function estimateMemory(fields: readonly HeaderField[]): number {
  let bytes = CALL_BYTES;
  for (const [name, value] of fields) bytes += FIELD_BYTES + name.length + value.length;
  return bytes;
}
