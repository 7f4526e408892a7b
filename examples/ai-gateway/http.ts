// Reads requests and sends JSON responses with node:http.

import type { IncomingMessage, ServerResponse } from "node:http";

export function pathOf({ url = "" }: IncomingMessage): string {
  const [path = ""] = url.split("?");
  return path;
}

/** Returns undefined for a body of more than `maxBytes`. It is still read to its end, so that an error can be sent. */
export async function readBody(
  request: IncomingMessage,
  maxBytes: number,
): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request) {
    bytes += chunk.length;
    if (bytes <= maxBytes) chunks.push(chunk);
  }
  return bytes > maxBytes ? undefined : Buffer.concat(chunks).toString();
}

export function sendError(response: ServerResponse, status: number, message: string): void {
  sendJson(response, status, { type: "error", error: { type: "gateway_error", message } });
}

export function sendJson(
  response: ServerResponse,
  status: number,
  body: object,
  headers = {},
): void {
  response
    .writeHead(status, { "content-type": "application/json", ...headers })
    .end(JSON.stringify(body));
}
