// Reads the plainest requests of HTTP/1.1, for the fast path. It rejects nothing: node:http judges all other input.

import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { Socket } from "node:net";

/** A whole request. Its fields are equal to those that node:http would give it. */
export interface PlainRequest extends Pick<IncomingMessage, "socket" | "headers"> {
  readonly method: string;
  readonly url: string;
  readonly body: Buffer;
}

/** Size of the head and the body together. It is below every limit of node:http and of the routes. */
export const MAX_PLAIN_BYTES = 16_384;

const REQUEST_LINE = /^(?:GET|POST) \/[\w/.~?&=%:+-]* HTTP\/1\.1\r\n/;
/** One space after the colon, and no control character. */
const FIELDS = /(?:[\w-]+: (?! )[ -~\x80-\xff]*\r\n){1,100}\r\n/y;
const LENGTH = /^(?:0|[1-9]\d{0,4})$/;
/** node:http acts on these fields, or makes a list of them. */
const SPECIAL = new Set([
  "transfer-encoding",
  "expect",
  "upgrade",
  "proxy-connection",
  "set-cookie",
]);
const NO_BODY = Buffer.alloc(0);

/** Returns the request if `bytes` are exactly one plain request, and "incomplete" if they may be the start of one. */
export function readPlainRequest(
  bytes: Buffer,
  socket: Socket,
): PlainRequest | "incomplete" | undefined {
  if (bytes.length > MAX_PLAIN_BYTES) return undefined;
  const text = bytes.toString("latin1");
  if (!REQUEST_LINE.test(text)) return undefined;
  const fieldsStart = text.indexOf("\n") + 1;
  FIELDS.lastIndex = fieldsStart;
  if (!FIELDS.test(text)) return text.includes("\r\n\r\n") ? undefined : "incomplete";
  const bodyStart = FIELDS.lastIndex;
  const headers: IncomingHttpHeaders = {};
  for (let at = fieldsStart; at < bodyStart - 2; ) {
    const colon = text.indexOf(":", at);
    const end = text.indexOf("\r", colon);
    const name = text.slice(at, colon).toLowerCase();
    if (SPECIAL.has(name) || headers[name] !== undefined) return undefined;
    if (end > colon + 2 && text[end - 1] === " ") return undefined;
    // Not a slice of the text: a key in the store would keep the whole text alive.
    headers[name] = bytes.toString("latin1", colon + 2, end);
    at = end + 2;
  }
  const { host, connection = "keep-alive", "content-length": length = "0" } = headers;
  if (host === undefined || connection.toLowerCase() !== "keep-alive") return undefined;
  const method = text[0] === "G" ? "GET" : "POST";
  if (!LENGTH.test(length) || (method === "GET" && length !== "0")) return undefined;
  const size = bodyStart + Number(length);
  if (size < bytes.length || size > MAX_PLAIN_BYTES) return undefined;
  if (size > bytes.length) return "incomplete";
  const url = text.slice(method.length + 1, fieldsStart - " HTTP/1.1\r\n".length);
  const body = length === "0" ? NO_BODY : bytes.subarray(bodyStart);
  return { method, url, headers, socket, body };
}
