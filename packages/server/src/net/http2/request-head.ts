// The headers of a request: checks them, and finds the method that they name.

import type { HeaderField } from "./hpack.ts";
import type { Method } from "./method.ts";
import { type CallStatus, STATUS } from "./status.ts";

/** The checked headers of a request. Requests with equal headers share one, so it never changes. */
export interface RequestHead {
  readonly fields: readonly HeaderField[];
  /** Memory of a call with this head. */
  readonly heldBytes: number;
  readonly method: Method | undefined;
  readonly authorization: string | undefined;
  /** Set if the call ends at once, with this status. */
  readonly rejection?: CallStatus;
  /** Set if the request is not gRPC. */
  readonly notGrpc?: true;
  /** Infinity without a deadline. */
  readonly timeoutMs: number;
  /** Whether messages may be compressed with gzip. */
  readonly gzip: boolean;
  /** The number of bytes that the body must have, or undefined. */
  readonly bodyBytes: number | undefined;
}

/** Memory of the objects of a call, and of a field. */
const CALL_BYTES = 1_024;
const FIELD_BYTES = 128;
const PSEUDO = [":method", ":scheme", ":path", ":authority"];
const CONNECTION = ["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"];
const UNIT_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1_000,
  m: 1,
  u: 0.001,
  n: 0.000_001,
};

/** Returns undefined if the headers break a rule of HTTP/2 (RFC 9113, section 8). */
export function readHead(
  fields: readonly HeaderField[],
  methods: ReadonlyMap<string, Method>,
): RequestHead | undefined {
  const values = validateHeaders(fields);
  const path = values?.get(":path");
  if (values === undefined || path === undefined || path === "") return undefined;
  if (!values.has(":method") || !values.has(":scheme")) return undefined;
  const length = values.get("content-length");
  if (length !== undefined && !/^\d{1,15}$/.test(length)) return undefined;
  const encoding = values.get("grpc-encoding") ?? "identity";
  const method = methods.get(path);
  const head = {
    fields,
    heldBytes: fields.reduce(
      (sum, [name, value]) => sum + FIELD_BYTES + name.length + value.length,
      CALL_BYTES,
    ),
    method,
    authorization: values.get("authorization"),
    timeoutMs: readTimeout(values.get("grpc-timeout")),
    gzip: encoding === "gzip",
    bodyBytes: length === undefined ? undefined : Number(length),
  };
  const type = values.get("content-type") ?? "";
  if (values.get(":method") !== "POST" || !/^application\/grpc(\+proto)?( *;|$)/.test(type))
    return { ...head, notGrpc: true };
  const reject = (code: number, details: string) => ({ ...head, rejection: { code, details } });
  if (method === undefined)
    return reject(STATUS.unimplemented, `the server has no method ${path.slice(0, 200)}`);
  if (encoding !== "identity" && encoding !== "gzip")
    return reject(STATUS.unimplemented, 'grpc-encoding must be "identity" or "gzip"');
  if (Number.isNaN(head.timeoutMs))
    return reject(STATUS.invalidArgument, 'grpc-timeout must be digits and a unit, such as "100m"');
  return head;
}

/** Returns whether these fields may follow a body. */
export function areTrailers(fields: readonly HeaderField[]): boolean {
  return fields.every(([name]) => isName(name) && !name.startsWith(":"));
}

/** Returns the last value of each name, or undefined if a name or its place is wrong. */
function validateHeaders(fields: readonly HeaderField[]): ReadonlyMap<string, string> | undefined {
  const values = new Map<string, string>();
  let isPseudoOver = false;
  for (const [name, value] of fields) {
    if (name.startsWith(":")) {
      if (isPseudoOver || values.has(name) || !PSEUDO.includes(name)) return undefined;
    } else {
      isPseudoOver = true;
      if (!isName(name) || CONNECTION.includes(name)) return undefined;
      if (name === "te" && value !== "trailers") return undefined;
    }
    values.set(name, value);
  }
  return values;
}

const isName = (name: string) => name !== "" && !/[A-Z\0- \x7f-\xff]/.test(name);

function readTimeout(text: string | undefined): number {
  if (text === undefined) return Number.POSITIVE_INFINITY;
  if (!/^\d{1,8}[HMSmun]$/.test(text)) return Number.NaN;
  return Number(text.slice(0, -1)) * UNIT_MS[text.at(-1)!]!;
}
